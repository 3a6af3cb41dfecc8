grapevine_library(cli_commands
  SOURCES run_commands.cc run_text.cc
  DEPS cli_files
  PRIVATE_DEPS api base cli_output absl::strings fmt::fmt)
