# Finds nvcc and NVIDIA's libraries. Those that ./dev fetched come first, then the user's toolkit.
# ./dev fetches them if that toolkit is too old or has no cuDNN.
if(NOT CMAKE_CUDA_COMPILER AND NOT DEFINED ENV{CUDACXX})
  find_program(GRAPEVINE_NVCC nvcc PATHS ${GRAPEVINE_CUDA_ROOT}/bin NO_DEFAULT_PATH)
  find_program(GRAPEVINE_NVCC nvcc
    HINTS ENV CUDAToolkit_ROOT ENV CUDA_HOME PATHS /usr/local/cuda PATH_SUFFIXES bin REQUIRED)
  set(CMAKE_CUDA_COMPILER ${GRAPEVINE_NVCC})
endif()
# The build has machine code for GPUs from Ampere to Blackwell. The PTX for newer ones needs a driver of this CUDA.
set(CMAKE_CUDA_ARCHITECTURES 80-real 90-real 100-real 120)
enable_language(CUDA)
if(CMAKE_CUDA_COMPILER_VERSION VERSION_LESS 13.5)
  message(FATAL_ERROR "CUDA ${CMAKE_CUDA_COMPILER_VERSION} is too old, 13.5 is needed")
endif()

add_library(grapevine_cuda INTERFACE)
target_include_directories(grapevine_cuda SYSTEM INTERFACE ${CMAKE_CUDA_TOOLKIT_INCLUDE_DIRECTORIES})
foreach(header cudnn cudnn_frontend nccl nvrtc)
  find_path(GRAPEVINE_${header}_INCLUDE ${header}.h HINTS ${CMAKE_CUDA_TOOLKIT_INCLUDE_DIRECTORIES} REQUIRED)
  target_include_directories(grapevine_cuda SYSTEM INTERFACE ${GRAPEVINE_${header}_INCLUDE})
endforeach()
find_package(Threads REQUIRED)
target_link_libraries(grapevine_cuda INTERFACE Threads::Threads rt ${CMAKE_DL_LIBS})
foreach(library cudnn cublasLt nccl nvrtc cudart_static)
  find_library(GRAPEVINE_${library} ${library}
    HINTS ${CMAKE_CUDA_HOST_IMPLICIT_LINK_DIRECTORIES} ${CMAKE_CUDA_IMPLICIT_LINK_DIRECTORIES} REQUIRED)
  target_link_libraries(grapevine_cuda INTERFACE ${GRAPEVINE_${library}})
endforeach()
