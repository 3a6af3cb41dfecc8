#include "worker/builtin/dataset/picture_folders.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/worker/builtin/dataset/test_folder.h"

namespace grapevine::dataset {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class PictureFoldersTest : public testing::Test {
 protected:
  // Empty files: only their names count.
  void Write(std::initializer_list<const char*> names) const {
    for (const char* const name : names) folder_.Write(name, {});
  }
  void WriteText(const std::string& name, const std::string& text) const {
    folder_.Write(name, {text.begin(), text.end()});
  }

  // "path label" of each file of a split, relative to the folder.
  std::vector<std::string> Files(const FileList& files) const {
    std::vector<std::string> all;
    all.reserve(files.size());
    for (int64_t i = 0; i < files.size(); ++i) {
      all.push_back(
          std::filesystem::path(files.PathOf(i)).lexically_relative(folder_.path()).string() + " " +
          std::to_string(files.LabelOf(i)));
    }
    return all;
  }

  PictureFolders Found() const {
    auto found = FindPictures(folder_.path());
    EXPECT_TRUE(found.ok()) << found.status();
    return found.ok() ? *std::move(found) : PictureFolders{};
  }
  std::string Refusal() const {
    return std::string(FindPictures(folder_.path()).status().message());
  }

  const TestFolder folder_;
};

TEST_F(PictureFoldersTest, WhatSystemsLeaveBehindIsNoSampleAndNoClass) {
  Write({"train/cat/a.JPEG", "train/cat/._a.JPEG", "train/cat/.DS_Store", "train/dog/b.PNG",
         "train/.ipynb_checkpoints/b-checkpoint.jpg", "train/__MACOSX/cat/._a.JPEG",
         "train/cat/@eaDir/a.JPEG/SYNOFILE_THUMB_M.jpg", "val/dog/c.jpg", "val/._dog",
         "val/.ipynb_checkpoints/c.jpg", "val/lost+found/c.jpg", "val/dog/Thumbs.db"});
  const PictureFolders found = Found();
  EXPECT_THAT(found.classes, ElementsAre("cat", "dog"));
  EXPECT_THAT(Files(found.train), ElementsAre("train/cat/a.JPEG 0", "train/dog/b.PNG 1"));
  EXPECT_THAT(Files(found.test), ElementsAre("val/dog/c.jpg 1"));
  EXPECT_THAT(found.warnings, IsEmpty());
}

TEST_F(PictureFoldersTest, PicturesLieLooseAndInFoldersOfAClass) {
  Write({"train/cat/a.jfif", "train/cat/more/b.jpg", "train/dog/c.jpe", "val/dog/d.jpg"});
  EXPECT_THAT(Files(Found().train),
              ElementsAre("train/cat/a.jfif 0", "train/cat/more/b.jpg 0", "train/dog/c.jpe 1"));
}

TEST_F(PictureFoldersTest, TinyImageNetIsReadAsItIsUnpacked) {
  Write({"tiny-imagenet-200/train/n1/images/n1_0.JPEG", "tiny-imagenet-200/train/n1/n1_boxes.txt",
         "tiny-imagenet-200/train/n2/images/n2_0.JPEG", "tiny-imagenet-200/val/images/val_0.JPEG",
         "tiny-imagenet-200/val/images/val_1.JPEG", "tiny-imagenet-200/test/images/test_0.JPEG"});
  WriteText("tiny-imagenet-200/val/val_annotations.txt",
            "val_0.JPEG\tn2\t0\t32\t44\t62\nval_1.JPEG\tn1\t52\t55\t57\t59\n");
  const PictureFolders found = Found();
  EXPECT_THAT(Files(found.train), ElementsAre("tiny-imagenet-200/train/n1/images/n1_0.JPEG 0",
                                              "tiny-imagenet-200/train/n2/images/n2_0.JPEG 1"));
  EXPECT_THAT(Files(found.test), ElementsAre("tiny-imagenet-200/val/images/val_0.JPEG 1",
                                             "tiny-imagenet-200/val/images/val_1.JPEG 0"));
}

TEST_F(PictureFoldersTest, ImageNetIsReadAsKaggleHasIt) {
  Write({"ILSVRC/Data/CLS-LOC/train/n1/n1_0.JPEG", "ILSVRC/Data/CLS-LOC/train/n2/n2_0.JPEG",
         "ILSVRC/Data/CLS-LOC/val/ILSVRC2012_val_00000001.JPEG",
         "ILSVRC/Data/CLS-LOC/test/ILSVRC2012_test_00000001.JPEG",
         "ILSVRC/Annotations/CLS-LOC/train/n1/n1_0.xml"});
  EXPECT_THAT(Refusal(), AllOf(HasSubstr("CLS-LOC/val: 1 image outside the class directories"),
                               HasSubstr("val/CLASS/"), HasSubstr("val_annotations.txt")));
  WriteText("LOC_val_solution.csv",
            "ImageId,PredictionString\r\nILSVRC2012_val_00000001,n2 85 1 499 272 \r\n");
  EXPECT_THAT(Files(Found().test),
              ElementsAre("ILSVRC/Data/CLS-LOC/val/ILSVRC2012_val_00000001.JPEG 1"));
}

TEST_F(PictureFoldersTest, TestStandsInForVal) {
  Write({"train/a/1.jpg", "train/b/2.jpg", "test/b/3.jpg"});
  EXPECT_THAT(Files(Found().test), ElementsAre("test/b/3.jpg 1"));
  Write({"val/a/4.jpg"});
  EXPECT_THAT(Files(Found().test), ElementsAre("val/a/4.jpg 0"));
}

TEST_F(PictureFoldersTest, LabelsMustNameEachPictureAndAClass) {
  Write({"train/a/1.jpg", "train/b/2.jpg", "val/3.jpg", "val/4.jpg"});
  WriteText("val/val_annotations.txt", "3.jpg a\n");
  EXPECT_THAT(Refusal(), AllOf(HasSubstr(folder_.Path("val/val_annotations.txt") + ": no line for"),
                               HasSubstr("4.jpg")));
  WriteText("val/val_annotations.txt", "3.jpg a\n4.jpg c");
  EXPECT_THAT(Refusal(), HasSubstr("class 'c' of 4.jpg has no directory in train"));
  WriteText("val/val_annotations.txt", "3.jpg a\n4.jpg b");
  EXPECT_THAT(Files(Found().test), ElementsAre("val/3.jpg 0", "val/4.jpg 1"));
  // As some scripts leave it, sorted.
  Write({"val/a/5.jpg"});
  EXPECT_THAT(Files(Found().test), ElementsAre("val/a/5.jpg 0"));
}

TEST_F(PictureFoldersTest, WhatIsNotReadIsSaid) {
  Write({"train/a/1.jpg", "train/a/2.webp", "train/b/notes.txt", "train/c/3.png", "val/a/4.jpg"});
  std::vector<std::string> warnings;
  for (const Warning& each : Found().warnings)
    warnings.push_back(each.reason + ": " + each.message);
  EXPECT_THAT(
      warnings,
      ElementsAre("ClassWithoutPictures: " + folder_.Path("train") + ": a class without images: b",
                  "PictureLeftOut: " + folder_.Path("train") +
                      ": 1 image skipped, since only JPEG and PNG are supported: a/2.webp"));
  Write({"train/b/5.tif"});
  EXPECT_THAT(Refusal(),
              AllOf(HasSubstr(folder_.Path("train/b") + ": images must be JPEG or PNG files"),
                    HasSubstr("5.tif")));
}

TEST_F(PictureFoldersTest, WhatIsWantedIsSaid) {
  Write({"pictures/a/1.jpg"});
  EXPECT_THAT(Refusal(), AllOf(HasSubstr(folder_.Path("train") + ": no such directory"),
                               HasSubstr("found the directories pictures"),
                               HasSubstr("train/CLASS/ and val/CLASS/")));
  Write({"one/train/a/1.jpg", "two/train/a/1.jpg"});
  EXPECT_THAT(Refusal(), HasSubstr("several datasets; set the path to one of them: one, two"));
  Write({"train/1.jpg"});
  EXPECT_THAT(Refusal(), HasSubstr("class directories must be at least 2, got 0"));
}

TEST_F(PictureFoldersTest, ArchivesAreNamedThatAreStillPacked) {
  const auto unpack = [](const char* names) {
    return HasSubstr(std::string("; unpack ") + names + " first; expected JPEG or PNG files in");
  };
  Write({"ILSVRC2012_img_train.tar", "ILSVRC2012_img_val.tar", "notes.txt"});
  EXPECT_THAT(Refusal(), AllOf(HasSubstr(folder_.Path("train") + ": no such directory; unpack"),
                               unpack("ILSVRC2012_img_train.tar, ILSVRC2012_img_val.tar")));
  Write({"train/n1.tar", "train/n2.tar"});  // the first one holds an archive for each class
  EXPECT_THAT(Refusal(), AllOf(HasSubstr("class directories must be at least 2, got 0"),
                               unpack("n1.tar, n2.tar")));
  Write({"train/n1/1.jpg", "train/n2/2.jpg"});
  EXPECT_THAT(Refusal(), AllOf(HasSubstr(folder_.Path("val")), unpack("ILSVRC2012_img_train.tar, "
                                                                      "ILSVRC2012_img_val.tar")));
  Write({"val/ILSVRC2012_img_val.tar"});
  EXPECT_THAT(Refusal(), unpack("ILSVRC2012_img_val.tar"));
}

TEST_F(PictureFoldersTest, ASpreadsheetsLabelsAreRead) {
  Write({"train/a/1.jpg", "train/a b/2.jpg", "val/3.jpg", "val/4 (copy).jpg"});
  WriteText("LOC_val_solution.csv", "\xEF\xBB\xBF\"3\";\"a 85 1 499 272\"\r4 (copy).jpg;a b\r");
  EXPECT_THAT(Files(Found().test), ElementsAre("val/3.jpg 0", "val/4 (copy).jpg 1"));
}

}  // namespace
}  // namespace grapevine::dataset
