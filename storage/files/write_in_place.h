#pragma once
// Btrfs writes a changed page to another place and needs space for it, also where a file had been allocated:
// on a full disk neither the log's segments nor free pages of LMDB's file would be room, and the system would
// end the process when LMDB notes a reader in `lock.mdb`.

#include <string>

namespace atolldb::storage {

// Files that are made in this directory from now on are overwritten where they lie. Other file systems do so
// anyway and refuse the request.
void write_in_place(const std::string& directory);
// The same for a file that holds nothing of worth: removes it where it is older than that. It is made again.
void renew_for_writing_in_place(const std::string& directory, const std::string& file);

}  // namespace atolldb::storage
