grapevine_library(
    operator_membership SOURCES roster.cc DEPS base api PRIVATE_DEPS fmt::fmt)
