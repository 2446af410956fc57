#pragma once
// Keeps what a stream prints from commanding the terminal. Names of files, keys and nodes come from elsewhere
// and reach messages in many places; here none is forgotten.

#include <ostream>
#include <streambuf>

#include "crdt/base/bytes.h"

namespace atolldb::tools {

// While it lives, control characters that are written to `stream` are written as \xNN, and those above ASCII
// as \u00NN, which JSON understands, too. Line feeds and tabs stay. Each write has to end between characters.
class PlainStream : private std::streambuf {
 public:
  explicit PlainStream(std::ostream& stream) : stream_(stream), below_(stream.rdbuf(this)) {}
  ~PlainStream() override { stream_.rdbuf(below_); }
  PlainStream(const PlainStream&) = delete;
  PlainStream& operator=(const PlainStream&) = delete;

 private:
  std::streamsize xsputn(const char* bytes, std::streamsize size) override;
  int_type overflow(int_type byte) override;
  int sync() override { return below_->pubsync(); }

  std::ostream& stream_;
  std::streambuf* const below_;
};

}  // namespace atolldb::tools
