#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace grapevine::dataset {

// A file as Python 2 wrote those of cifar-10-batches-py: a dict of "batch_label", "labels", "data",
// which is an array of NumPy's, and "filenames". `pixels` are 3072 for each label.
inline std::vector<uint8_t> PickleCifar10(const std::vector<uint8_t>& labels,
                                          const std::vector<uint8_t>& pixels) {
  using std::string_view_literals::operator""sv;
  const auto number = [](size_t value, int bytes) {
    std::string text;
    for (int i = 0; i < bytes; ++i) text += static_cast<char>(value >> (8 * i));
    return text;
  };
  const auto text = [&](std::string_view value) {
    return "U" + number(value.size(), 1) + std::string(value);
  };
  std::string file =
      "\x80\x02}q\x01(" + text("batch_label") + "q\x02" + text("training batch 1 of 5");
  file += "q\x03" + text("labels") + "q\x04]q\x05(";
  for (size_t i = 0; i < labels.size(); ++i) {
    if (i > 0 && i % 1000 == 0) file += "e(";
    file += "K" + number(labels[i], 1);
  }
  file += "e" + text("data") + "q\x06" + "cnumpy.core.multiarray\n_reconstruct\nq\x07";
  file += "cnumpy\nndarray\nq\x08K\0\x85"sv;
  file += text("b") + "\x87Rq\x09(K\x01M" + number(labels.size(), 2) + "M" + number(3072, 2);
  file += "\x86";
  file += "cnumpy\ndtype\nq\x0a" + text("u1");
  file += "K\0K\x01\x87Rq\x0b(K\x03"sv;
  file += text("|") + "NNNJ\xff\xff\xff\xffJ\xff\xff\xff\xff";
  file += "K\0tb\x89T"sv;
  file += number(pixels.size(), 4);
  file.append(pixels.begin(), pixels.end());
  file += "tb" + text("filenames") + "q\x0c]q\x0d(";
  for (size_t i = 0; i < labels.size(); ++i) file += text("leptodactylus_s_000004.png");
  file += "eu.";
  return {file.begin(), file.end()};
}

}  // namespace grapevine::dataset
