#pragma once
// Tells the kernel how urgent the calling thread is. Time slices take effect from Linux 6.12 on. If a sandbox
// forbids the change, or an operator has chosen another scheduling policy, the thread stays as it is.

namespace atolldb::storage {

// The thread gets short time slices, so it runs at once when it is woken, even on busy processors.
void run_promptly();
// The thread yields to all ordinary threads, but still gets about a tenth of their share of a busy processor.
void run_in_background();

}  // namespace atolldb::storage
