grapevine_library(operator_authority
  SOURCES admission.cc authority.cc authority_record.cc token_reviewer.cc token_review.cc
  DEPS api api_proto base base_tls operator_controller absl::status absl::statusor
       nlohmann_json::nlohmann_json
  PRIVATE_DEPS absl::strings fmt::fmt)
