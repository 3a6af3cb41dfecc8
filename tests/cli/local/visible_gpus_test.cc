#include "cli/local/visible_gpus.h"

#include <map>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::local {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

// A folder that imitates /dev, /proc, /sys and /usr.
class FindGpusTest : public ::testing::Test {
 protected:
  void AddFile(const std::string& path, const std::string& text = "") { folder_.Write(path, text); }
  // Not even root can open a folder for writing.
  void Forbid(const std::string& device) {
    std::filesystem::remove(root_ / device);
    std::filesystem::create_directories(root_ / device);
  }
  void AddProgram(const std::string& path, const std::string& script) {
    AddFile(path, "#!/bin/sh\n" + script);
    std::filesystem::permissions(root_ / path, std::filesystem::perms::owner_all);
  }
  void AddNvidiaDriver(int gpus) {
    for (int i = 0; i < gpus; ++i) {
      AddFile("proc/driver/nvidia/gpus/0000:0" + std::to_string(i) + ":00.0/information");
    }
  }
  // Node 0 is the CPU.
  void AddAmdGpus(int gpus) {
    AddFile("dev/kfd");
    for (int node = 0; node <= gpus; ++node) {
      const std::string minor = std::to_string(node == 0 ? 0 : 127 + node);
      AddFile("sys/class/kfd/kfd/topology/nodes/" + std::to_string(node) + "/properties",
              "cpu_cores_count 0\ndrm_render_minor " + minor + "\nhive_id 0\n");
      if (node > 0) AddFile("dev/dri/renderD" + minor);
    }
  }
  VisibleGpus Find(const std::map<std::string, std::string>& variables = {}) const {
    return FindGpus(
        [&](const char* name) {
          return variables.contains(name) ? variables.at(name).c_str() : nullptr;
        },
        root_);
  }

  const TemporaryFolder folder_;
  const std::filesystem::path root_ = folder_.path();
};

TEST_F(FindGpusTest, CountsOnlyTheDeviceFilesOfGpus) {
  EXPECT_THAT(Find().ids, IsEmpty());
  AddNvidiaDriver(2);
  for (const char* name : {"nvidia0", "nvidia1", "nvidiactl", "nvidia-uvm", "nvidia-nvswitch0"}) {
    AddFile(std::string("dev/") + name);
  }
  EXPECT_THAT(Find().ids, ElementsAre("0", "1"));
  EXPECT_FALSE(Find().amd);
  EXPECT_EQ(Find().selection, "");
}

TEST_F(FindGpusTest, NumbersTheGpusOfAContainerFromZero) {
  AddNvidiaDriver(8);
  EXPECT_THAT(Find().ids, IsEmpty());
  AddFile("dev/nvidia3");
  AddFile("dev/nvidia12");
  Forbid("dev/nvidia5");
  EXPECT_THAT(Find().ids, ElementsAre("0", "1"));
  AddProgram("usr/bin/nvidia-smi", "echo 'Failed to initialize NVML: Unknown Error'; exit 255");
  EXPECT_THAT(Find().ids, ElementsAre("0", "1"));
}

TEST_F(FindGpusTest, AsksNvidiaSmiWhenTheDeviceFilesAreNotCreatedYet) {
  AddNvidiaDriver(2);
  AddProgram("usr/bin/nvidia-smi",
             "echo 'GPU 0: A100 (UUID: GPU-1a)'\n"
             "echo 'GPU 1: A100 (UUID: GPU-2b)'");
  EXPECT_THAT(Find().ids, ElementsAre("0", "1"));
}

TEST_F(FindGpusTest, EachInstanceOfMigIsAGpu) {
  AddNvidiaDriver(1);
  AddFile("dev/nvidia0");
  AddProgram("usr/bin/nvidia-smi",
             "echo 'GPU 0: NVIDIA A100-SXM4-40GB (UUID: GPU-1a)'\n"
             "echo '  MIG 3g.20gb     Device  0: (UUID: MIG-3c)'\n"
             "echo '  MIG 1g.5gb Device 1: (UUID: MIG-GPU-1a/7/0)'");  // before driver 470
  EXPECT_THAT(Find().ids, ElementsAre("MIG-3c", "MIG-GPU-1a/7/0"));
  EXPECT_THAT(Find({{kCudaVisibleDevices, "MIG-3c"}}).ids, ElementsAre("MIG-3c"));
}

TEST_F(FindGpusTest, WholeGpusComeBeforeInstancesUnlessTheyAreInMigMode) {
  AddNvidiaDriver(4);
  AddProgram("usr/bin/nvidia-smi",
             "if [ \"$1\" != -L ]; then\n"
             "  printf 'GPU-%s, %s\\n' 1a Enabled 2b Disabled 4d Enabled 5e '[N/A]'; exit\n"
             "fi\n"
             "echo 'GPU 0: A100 (UUID: GPU-1a)'; echo '  MIG 1g.5gb Device 0: (UUID: MIG-3c)'\n"
             "echo 'GPU 1: A100 (UUID: GPU-2b)'; echo 'GPU 2: A100 (UUID: GPU-4d)'\n"
             "echo 'GPU 3: TITAN X (Pascal) (UUID: GPU-5e)'");
  EXPECT_THAT(Find().ids, ElementsAre("GPU-2b", "GPU-5e", "MIG-3c"));
}

TEST_F(FindGpusTest, AsksNvidiaSmiUnderWsl) {
  AddFile("dev/dxg");
  EXPECT_THAT(Find().ids, IsEmpty()) << "WSL has this file with the GPUs of any vendor";
  AddProgram("usr/lib/wsl/lib/nvidia-smi",
             "[ \"$1\" = -L ] && echo 'GPU 0: RTX 4090' && echo 'GPU 1: RTX 4090'");
  EXPECT_THAT(Find().ids, ElementsAre("0", "1"));
  Forbid("dev/dxg");
  EXPECT_THAT(Find().ids, IsEmpty());
}

TEST_F(FindGpusTest, CudaVisibleDevicesSelectsUpToItsFirstInvalidEntry) {
  AddFile("dev/nvidia0");
  const VisibleGpus gpus = Find({{kCudaVisibleDevices, "3, GPU-5a,MIG-7c,-1,4"}});
  EXPECT_THAT(gpus.ids, ElementsAre("3", "GPU-5a", "MIG-7c"));
  EXPECT_EQ(gpus.selection, "CUDA_VISIBLE_DEVICES=3, GPU-5a,MIG-7c,-1,4");
  for (const char* none : {"", "-1", "NoDevFiles", ",0"}) {
    EXPECT_THAT(Find({{kCudaVisibleDevices, none}}).ids, IsEmpty()) << none;
  }
}

TEST_F(FindGpusTest, CountsAmdGpusWhoseRenderDeviceCanBeOpened) {
  AddAmdGpus(4);
  AddFile("dev/dri/renderD140");  // of another vendor
  EXPECT_THAT(Find().ids, ElementsAre("0", "1", "2", "3"));
  EXPECT_TRUE(Find().amd);
  Forbid("dev/dri/renderD128");
  std::filesystem::remove(root_ / "dev/dri/renderD130");
  EXPECT_THAT(Find().ids, ElementsAre("0", "1"));
  Forbid("dev/kfd");
  EXPECT_THAT(Find().ids, IsEmpty());
}

TEST_F(FindGpusTest, HipSelectsAmongTheAmdGpusThatRocrLeaves) {
  AddAmdGpus(4);
  EXPECT_THAT(Find({{kRocrVisibleDevices, "2,GPU-4b"}}).ids, ElementsAre("0", "1"));
  EXPECT_THAT(Find({{kCudaVisibleDevices, "1,3"}}).ids, ElementsAre("1", "3"));
  EXPECT_THAT(Find({{kHipVisibleDevices, "2"}, {kCudaVisibleDevices, "1,3"}}).ids,
              ElementsAre("2"));
  EXPECT_THAT(Find({{kRocrVisibleDevices, "2,3"}, {kHipVisibleDevices, "1"}}).ids,
              ElementsAre("1"));
  const VisibleGpus of_slurm = Find({{kRocrVisibleDevices, "2,3"}, {kCudaVisibleDevices, "2,3"}});
  EXPECT_THAT(of_slurm.ids, ElementsAre("0", "1"));
  EXPECT_EQ(of_slurm.selection, "ROCR_VISIBLE_DEVICES=2,3");
}

TEST_F(FindGpusTest, NvidiaGpusArePreferredToAnIntegratedAmdGpu) {
  AddAmdGpus(1);
  for (const char* device : {"dev/nvidia0", "dev/nvidia1", "dev/nvidia2"}) AddFile(device);
  EXPECT_THAT(Find().ids, ElementsAre("0", "1", "2"));
  const VisibleGpus of_slurm = Find({{kRocrVisibleDevices, "1,2"}, {kCudaVisibleDevices, "1,2"}});
  EXPECT_THAT(of_slurm.ids, ElementsAre("1", "2"));
  EXPECT_FALSE(of_slurm.amd);
}

}  // namespace
}  // namespace grapevine::local
