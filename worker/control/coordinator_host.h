#pragma once

#include <string>

#include "api/topology.pb.h"

namespace grapevine::control {

// Workers on the coordinator's machine advertise the host 0.0.0.0, since each other machine may
// know it by another address. Replaces that host, in all peers of `message`, by the one in
// `coordinator_address`.
void FillInCoordinatorHost(const std::string& coordinator_address,
                           topology::v1::HubMessage& message);

}  // namespace grapevine::control
