// A library for LD_PRELOAD that stands in for DNS. A name that ends in ".test" has the address in the file of
// that name in the folder ATOLL_NAMES. The lookup fails without such a file, and hangs while the folder has a
// file named "silent". No name server is ever asked for these names.

#include <dlfcn.h>
#include <netdb.h>
#include <unistd.h>

#include <cstdlib>
#include <fstream>
#include <string>
#include <string_view>

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): the system's names are reserved.
extern "C" int getaddrinfo(const char* host, const char* service, const addrinfo* hints, addrinfo** found) {
  static const auto next = reinterpret_cast<decltype(&getaddrinfo)>(dlsym(RTLD_NEXT, "getaddrinfo"));
  const char* const folder = secure_getenv("ATOLL_NAMES");
  addrinfo numeric = hints != nullptr ? *hints : addrinfo{};
  if (folder == nullptr || host == nullptr || !std::string_view(host).ends_with(".test") ||
      (numeric.ai_flags & AI_NUMERICHOST) != 0)
    return next(host, service, hints, found);
  while (access((std::string(folder) + "/silent").c_str(), F_OK) == 0) usleep(50'000);
  std::string address;
  if (!(std::ifstream(std::string(folder) + "/" + host) >> address)) return EAI_AGAIN;
  numeric.ai_flags |= AI_NUMERICHOST;
  return next(address.c_str(), service, &numeric, found);
}
