grapevine_library(operator_graph
  SOURCES bipartition.cc chords.cc complete.cc draft.cc exponential.cc graph.cc invariants.cc mixing.cc
    planner.cc random_regular.cc ring.cc spanning_tree.cc star.cc
  DEPS base api absl::statusor
  PRIVATE_DEPS fmt::fmt)
