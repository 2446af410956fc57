#pragma once
// How nodes agree on the next topology file: rule 22 of docs/internals/replication.md. `atoll topology apply`
// asks each node for a promise, and then to accept the file. A node syncs its vote before it answers.

#include <cstdint>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"

namespace atolldb::region {

// Asks one node for a promise or for its vote. Each `apply` draws its own ballots.
struct FileBallot {
  uint64_t number = 0;  // of the file
  uint64_t ballot = 0;  // 0: only asks
  Bytes file;           // an encoded revision, to be accepted; empty: a promise is asked for
  // Recovering nodes are to vote too, because the file gives up a region for which they wait (rule 103).
  bool asks_recovering = false;
  void fields(auto& io) {
    io(number, ballot, file);
    io.behind(asks_recovering, asks_recovering);
  }
};

// One node's promise and vote for the topology file that it was asked about last.
struct FileVote {
  uint64_t number = 0;
  uint64_t promised = 0;
  uint64_t accepted = 0;  // under this ballot; 0: nothing
  Bytes file;

  // Returns false if the vote stays as it was. `known`: the number of the node's present file.
  bool answer(uint64_t known, const FileBallot& asked) {
    if (asked.ballot == 0 || asked.number <= known || asked.number < number) return false;
    if (asked.number == number && asked.ballot < promised) return false;
    if (asked.number > number) *this = {asked.number};
    promised = asked.ballot;
    if (asked.file.empty()) return true;
    accepted = asked.ballot;
    file = asked.file;
    return true;
  }
  void fields(auto& io) { io(number, promised, accepted, file); }
};

Bytes encode_ballot(const FileBallot& ballot);
Bytes encode_vote(const FileVote& vote);
// Errc::corrupt, Errc::version.
Result<FileBallot> decode_ballot(BytesView bytes);
Result<FileVote> decode_vote(BytesView bytes);

}  // namespace atolldb::region
