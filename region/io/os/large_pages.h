#pragma once
// Memory for large values in pages of 2 MiB. Between client, log and peers a value of 16 MiB is copied some
// twenty times, each time into memory that the system has to provide page by page. On some virtual machines a
// page fault costs microseconds: with small pages a SET of 16 MiB took five times as long there, and nodes
// that were busy with it took each other for dead.

namespace atolldb::region {

// Allocations from jemalloc's oversize_threshold on get such pages from now on, if the system offers them on
// request (/sys/kernel/mm/transparent_hugepage/enabled). Smaller allocations keep small pages: an empty node
// would take 13 MiB more, and a buffer of a few MiB would wait for the zeroing of pages that it hardly uses.
// Nothing happens without jemalloc, or if the huge pages of the system are larger than a value.
void use_large_pages();

// Returns the freed small pages to the system now, instead of within a second. Large values cannot reuse
// them.
void release_freed_pages();

}  // namespace atolldb::region
