#pragma once

#include <string>

#include "api/topology.pb.h"

namespace grapevine::control {

// Workers on the hub's machine advertise the host 0.0.0.0, since each other machine may know it by
// another address. Replaces that host, in all peers of `message`, by the one in `hub_address`.
void FillInHubHost(const std::string& hub_address, topology::v1::HubMessage& message);

}  // namespace grapevine::control
