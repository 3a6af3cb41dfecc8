#pragma once

#include <memory>
#include <ostream>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "worker/links/link.h"
#include "worker/store/host_store.h"

namespace grapevine::links {

using store::HostStore;

// Two stores and both ends of a link between them.
struct LinkedPair {
  using End = std::unique_ptr<Link>;
  using Connect = std::pair<End, End> (*)(HostStore&, HostStore&);

  LinkedPair(Connect connect, size_t elements, size_t chunk);

  // Both ends at once, as two processes would.
  void Average(api::Encoding encoding = api::Encoding::kFloat32);

  HostStore stores[2];
  End ends[2];
};

std::vector<float> Weights(const HostStore& store);

// What is alike for every link by which two members average together. Link
// tests_link_conformance and instantiate it:
//
//   INSTANTIATE_TEST_SUITE_P(Host, LinkConformance,
//                            ::testing::Values(LinkKind{"Host", LinkOnHost}));
struct LinkKind {
  const char* name;
  LinkedPair::Connect connect;

  friend void PrintTo(const LinkKind& kind, std::ostream* out) { *out << kind.name; }
};

class LinkConformance : public ::testing::TestWithParam<LinkKind> {};

}  // namespace grapevine::links
