#include "region/io/os/large_pages.h"

#if __has_include(<jemalloc/jemalloc.h>)

#include <jemalloc/jemalloc.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>
#include <string>

// The daemon alone is linked with it, and not under a sanitizer.
#pragma weak mallctl

namespace atolldb::region {
namespace {

constexpr size_t kProbeBytes = 16u << 20;  // above any threshold; never touched

extent_hooks_t* usual;

void* map_large(extent_hooks_t*, void* at, size_t size, size_t alignment, bool* zeroed, bool* committed,
                unsigned arena) {
  void* const memory = usual->alloc(usual, at, size, alignment, zeroed, committed, arena);
  if (memory != nullptr) madvise(memory, size, MADV_HUGEPAGE);
  return memory;
}

}  // namespace

// jemalloc has an arena of its own for what is large, and makes it when it is first needed.
void use_large_pages() {
  const auto page_bytes = static_cast<size_t>(::getpagesize());
  // A huge page replaces one page of page table entries, so it has 512 MiB if pages have 64 KiB.
  if (mallctl == nullptr || page_bytes / sizeof(void*) * page_bytes > kProbeBytes) return;
  void* probe = std::malloc(kProbeBytes);
  if (probe == nullptr) return;
  // The arena keeps this address space for what comes.
  const size_t offset = reinterpret_cast<uintptr_t>(probe) % page_bytes;
  madvise(static_cast<char*>(probe) - offset, kProbeBytes, MADV_HUGEPAGE);
  unsigned arena = 0;
  size_t size = sizeof arena;
  const bool found = mallctl("arenas.lookup", &arena, &size, &probe, sizeof probe) == 0;
  std::free(probe);
  const std::string name = "arena." + std::to_string(arena) + ".extent_hooks";
  size = sizeof usual;
  if (!found || mallctl(name.c_str(), &usual, &size, nullptr, 0) != 0) return;
  static extent_hooks_t hooks = *usual;
  hooks.alloc = map_large;
  extent_hooks_t* now = &hooks;
  mallctl(name.c_str(), nullptr, nullptr, &now, sizeof now);
}

void release_freed_pages() {
  const std::string name = "arena." + std::to_string(MALLCTL_ARENAS_ALL) + ".purge";
  if (mallctl != nullptr) mallctl(name.c_str(), nullptr, nullptr, nullptr, 0);
}

}  // namespace atolldb::region

#else

void atolldb::region::use_large_pages() {}
void atolldb::region::release_freed_pages() {}

#endif
