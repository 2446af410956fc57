#include "region/request/file_vote.h"

#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
constexpr uint8_t kVoteVersion = 1;
}  // namespace

Bytes encode_ballot(const FileBallot& ballot) { return encode_versioned(kVoteVersion, ballot); }
Bytes encode_vote(const FileVote& vote) { return encode_versioned(kVoteVersion, vote); }
Result<FileBallot> decode_ballot(BytesView bytes) {
  return decode_versioned<FileBallot>(kVoteVersion, bytes, "a ballot for a topology file");
}
Result<FileVote> decode_vote(BytesView bytes) {
  return decode_versioned<FileVote>(kVoteVersion, bytes, "a vote for a topology file");
}

}  // namespace atolldb::region
