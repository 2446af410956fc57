#pragma once
// Reads commands as Redis clients send them: arrays of bulk strings, or one line of words ("inline"). Pure:
// bytes in, words out. It goes on where it stopped, so a command that comes a byte at a time costs no more
// than one that comes at once, and it keeps no memory for what was announced and has not come.
//
// A command over a limit is passed over to its end, without being kept, and the stream goes on behind it: its
// neighbours have nothing to do with it. Only what is no command at all ends the stream.
//
// Protocol: https://redis.io/docs/latest/develop/reference/protocol-spec/

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::resp {

struct ParserLimits {
  size_t words_max = 1u << 20;
  size_t bulk_bytes_max = 16u << 20;
  size_t line_bytes_max = 64u << 10;  // of a number's line and of an inline command
  size_t command_bytes_max = 64u << 20;
  // Beyond these a stream is taken for something else than commands, the first two as Redis does.
  int64_t words_believed = INT32_MAX;
  int64_t bulk_bytes_believed = 512u << 20;
  size_t line_bytes_believed = 1u << 20;
};

enum class Parsed : unsigned char { command, refused, incomplete, error };

class CommandParser {
 public:
  // Returns the text that ends a refusal, from the words that precede the excess.
  using KeyNote = std::string (*)(std::span<const BytesView> words);

  explicit CommandParser(const ParserLimits& limits = {}, KeyNote key_note = nullptr)
      : limits_(limits), key_note_(key_note) {}

  // `bytes` begin with the command's first one, in every call until the command is complete. After `command`:
  // words() and size(), until next(). After `refused`, which is the end of a command over a limit: error()
  // and size(), until next(). After `incomplete`: pass_over(). After `error` the stream is of no use any
  // more.
  Parsed parse(BytesView bytes);
  // How many of the first bytes belong to a command that is passed over: the next call begins behind them.
  size_t pass_over();
  bool passes_over() const { return over_.subject != nullptr; }
  // Views into `bytes` or into the parser. None: an empty line, which is no command.
  const std::vector<BytesView>& words() const { return words_; }
  size_t size() const { return at_; }
  // After `error` a sentence as Redis says it, "Protocol error: ..."; after `refused` the limit and what was
  // found.
  const std::string& error() const { return error_; }
  // How many bytes the command has at least, as far as it is known.
  size_t size_at_least() const { return wanted_; }
  void next();
  // From the next command on.
  void set_limits(const ParserLimits& limits) { limits_ = limits; }

 private:
  struct Span {
    uint32_t at = 0, size = 0;
  };

  // The first limit that the command exceeds; nothing: none so far.
  struct Over {
    const char* subject = nullptr;
    const char* unit = nullptr;
    uint64_t found = 0;  // 0: known at the command's end
    size_t allowed = 0;
  };

  Parsed parse_array(BytesView bytes);
  Parsed take_count(BytesView bytes);
  Parsed take_bulk(BytesView bytes);
  Parsed take_bulk_size(BytesView bytes);
  Parsed parse_line(BytesView bytes);
  Parsed fail(std::string why);
  void refuse(BytesView bytes, const Over& over);
  void refuse_line(BytesView bytes);
  Parsed refused();
  // The number behind the letter at `at_`; nothing yet, or failed.
  Parsed take_number(BytesView bytes, const char* what, int64_t& number);
  bool split_words(BytesView line);

  ParserLimits limits_;
  KeyNote key_note_;
  size_t at_ = 0;        // parsed so far
  size_t searched_ = 0;  // no line end before here
  size_t wanted_ = 0;
  bool array_ = false;  // its count has been read
  int64_t left_ = 0;    // words of the array
  int64_t excess_ = 0;  // A command with too many words has so many more after `left_`.
  int64_t bulk_ = -1;   // length of the word that comes, where read
  std::vector<Span> spans_;
  std::vector<BytesView> words_;
  Bytes line_;  // the words of a line, unquoted
  Over over_;
  uint64_t passed_ = 0;  // bytes of this command that were passed over before `at_`
  std::string error_;
};

}  // namespace atolldb::resp
