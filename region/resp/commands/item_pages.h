#pragma once
// Reads a collection of any type page by page, so that a transaction or script can pause between the pages.

#include "region/resp/dispatch/portions.h"

namespace atolldb::resp {

class ItemPages {
 public:
  // `read` is `smembers`, `hgetall`, `zscan`, `zrange`, `lrange` or `pieces`.
  ItemPages(const Conversation& c, Op read, KeyView key) : next_{.op = read, .key = Key(key)} {
    if (is_range()) next_.args = {"0", "-1"};
    if (read == Op::zrange) region::arg::InSmallPages::set(next_, c.is_at_coordinator());
    if (read == Op::zrange)
      next_.args.insert(next_.args.begin(), region::kByRank);
    else if (c.has_draft() && read != Op::pieces)
      region::arg::PageSize::set(next_, static_cast<int64_t>(portion_size(c)));
  }

  // Reads only the items between two indexes. Requires: the read is `lrange` or `zrange`.
  void restrict_to(int64_t first, int64_t last) {
    next_.args[next_.args.size() - 2] = std::to_string(first);
    next_.args.back() = std::to_string(last);
  }

  bool has_ended() const { return has_ended_; }
  Request next() const { return next_; }
  // Requires: `page` answers next(), and has not failed.
  void advance(const Response& page) {
    has_ended_ = page.value.empty();
    if (is_range())
      next_.value = page.value;
    else
      next_.args = {page.value};
  }

 private:
  bool is_range() const { return next_.op == Op::lrange || next_.op == Op::zrange; }

  Request next_;
  bool has_ended_ = false;
};

}  // namespace atolldb::resp
