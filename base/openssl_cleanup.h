#pragma once

namespace grapevine {

// By default, `exit` frees OpenSSL's global state, while threads of gRPC and cpprestsdk may still
// use it. That can crash a program that has done its work. This leaves the state to the kernel.
// REQUIRES: the process has not used OpenSSL yet.
void DisableOpenSslCleanup();

}  // namespace grapevine
