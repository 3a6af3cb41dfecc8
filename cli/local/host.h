#pragma once

#include <cstddef>
#include <string>

namespace grapevine::local {

// The processors that this process may run on.
size_t Processors();

std::string HostName();

// The address by which other nodes most likely reach this one: that of the default route's
// interface, IPv4 if it has one. Empty if there is only loopback.
std::string OwnAddress();

}  // namespace grapevine::local
