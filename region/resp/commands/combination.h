#pragma once
// Computes the union, intersection or difference of sets and sorted sets.
//
// An intersection reads only its smallest source, and looks each page of members up in the other sources, its
// *filters*. A difference does the same with its first source, but reads the sources that are smaller. The
// object holds the result and one page.
//
// Outside a draft, the sources can change between two requests. A sorted set of one range page is therefore
// read or searched with a single request, and the result is then built in portions.

#include <map>

#include "region/resp/commands/item_pages.h"

namespace atolldb::resp {

enum class SetOperation : uint8_t { all, intersection, difference };

class Combination {
 public:
  using Scores = std::map<Bytes, double>;
  enum class Aggregate : uint8_t { sum, min, max };
  struct Source {
    BytesView key;
    bool may_be_sorted = false;  // The members of a plain set have the score 1.
    double weight = 1;
    int64_t size = 0;  // This is 0 while the size is unknown.
  };
  struct Query {
    SetOperation how = SetOperation::all;
    std::vector<Source> sources = {};  // This must not be empty.
    Aggregate aggregate = Aggregate::sum;
    // An intersection may only count its members, and then stops at `limit` unless that is 0.
    bool only_counts = false;
    int64_t limit = 0;
  };

  Combination(Conversation& c, Query&& query);

  // Returns false after it has replied with an error.
  Task<bool> compute();
  // Moves the result into the command's first key. `replace` is Op::sreplace or Op::zreplace.
  Task<> store(const Node& node, Op replace);

  const Scores& result() const { return result_; }
  int64_t count() const { return query_.only_counts ? counted_ : std::ssize(result_); }

 private:
  std::vector<Request> next();
  // Takes the responses to next(). Returns false after it has replied with an error.
  bool take(std::vector<Response>&& responses);
  bool take_sizes(const std::vector<Response>& sizes);
  bool check_result_size();
  void plan();
  Op first_read_of(const Source& source) const;
  void take_page(Response& page);
  bool gathers_more() const;
  Request next_lookup() const;
  bool reads_whole_filter() const;
  void take_lookups(const Response& found);
  void take_answer(BytesView answer);
  void add_candidates();
  void note_count(int64_t members);
  void advance();

  Conversation& c_;
  Query query_;
  bool needs_sizes_, has_sizes_ = false;
  // These are indexes of sources: the filters lie in [1, filters_end_), and `filter_` is 0 between pages.
  size_t read_ = 0, filter_ = 0, filters_end_ = 1;
  std::optional<ItemPages> pages_;
  std::vector<std::pair<Bytes, double>> candidates_;  // the members of the page that no filter has removed
  // The present filter, or else the result, has taken `done_` candidates. The filter has kept `kept_` of
  // them.
  size_t done_ = 0, kept_ = 0;
  bool is_adding_ = false;
  bool gathers_ = false;  // The pages of the first source are looked up together.
  size_t gathered_bytes_ = 0;
  int64_t window_ =
      0;  // With a limit, one attempt gathers so many members, and the next attempt starts over.
  Scores result_;
  size_t result_bytes_ = 0;
  int64_t counted_ = 0, examined_ = 0;
};

}  // namespace atolldb::resp
