# Python loads this library, so it has neither the sanitizers nor the libraries of grapevine_flags.
add_library(grapevine-codes MODULE script_kernel.cc)
# A fused multiplication would not overflow where PyTorch's does.
target_compile_options(grapevine-codes PRIVATE -Wall -Wextra -fno-exceptions -ffp-contract=off)
target_link_options(grapevine-codes PRIVATE -nostdlib++ -static-libgcc)
set_target_properties(grapevine-codes PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR} SKIP_BUILD_RPATH ON)
install(TARGETS grapevine-codes LIBRARY DESTINATION bin COMPONENT grapevine-codes)
