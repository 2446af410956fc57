// What the queues of list_load.h promise (rule 43). A pop or a read is a sight of the queue's first items.
//
// - An item shows only if it was pushed. In one region it is popped once, and does not show afterwards.
// - All sights agree on the order of two items. A push goes behind what its region has acknowledged or shown.
// - A sight lacks such an item only if a pop may have taken it, and so does the end of the run.
// - In a queue of one region, no item appears later in front of an item that has been shown.
//
// The lists that regions replace have these promises (rule 68):
//
// - A read shows all items of one replacement in their order, and no item of another replacement. It may show
// none only until its region has acknowledged or shown one.
// - A read lacks a pushed item that its region has acknowledged or shown only if a replacement has read that
// item.
// - An item does not show in a region after a replacement in that region has read it.

#include <algorithm>
#include <set>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/list_load.h"

namespace atolldb::sim {

namespace {

class ListJudge {
 public:
  ListJudge(const Bytes& key, const std::vector<const Operation*>& operations, Verdict& verdict)
      : key_(key), verdict_(verdict) {
    for (const Operation* o : operations) {
      if (o->op == region::Op::rpush)
        note_push(*o);
      else if (o->done())
        sights_.push_back(o);
      else if (o->op == region::Op::lpop && o->open())
        open_pops_.push_back(o);
    }
  }

  // Returns false if a sight has an item that the other checks cannot judge.
  bool check_origins() {
    for (const Operation* sight : sights_)
      for (const Bytes& name : sight->values) {
        const auto item = items_.find(name);
        if (item == items_.end() || sight->returned < item->second.push->invoked) {
          fail("'" + name + "' shows although it was not pushed", *sight);
          return false;
        }
        note_known(item->second, *sight);
        if (sight->op == region::Op::lpop) item->second.pops.push_back(sight);
      }
    return true;
  }

  void check_sights() {
    for (const Operation* sight : sights_) {
      ++verdict_.judged;
      check_not_popped(*sight);
      check_order(*sight);
    }
    for (const Operation* sight : sights_) check_none_missing(*sight);
  }

  // The last pushes and pops of a region that was lost for good may not have reached the others.
  void check_end(const HeldKey& held, const Evidence& e) {
    if (held.element_count != held.elements.size()) return;  // An inspection shortens a long list.
    int64_t missing = 0;
    for (const auto& [name, item] : items_) {
      const auto pop =
          std::ranges::find_if(item.pops, [&](const Operation* o) { return !e.is_lost(o->region); });
      if (held.elements.contains(name) && pop != item.pops.end())
        fail("'" + name + "' is there in the end although it was popped", **pop);
      const bool survives =
          std::ranges::any_of(item.known, [&](const auto& in) { return !e.is_lost(in.first); });
      if (!held.elements.contains(name) && item.pops.empty() && survives &&
          ++missing > taken_unseen(Instant::never()))
        fail("'" + name + "' is gone in the end although nobody has popped it", *item.push);
    }
    for (const auto& [name, dots] : held.elements)
      if (!items_.contains(name)) verdict_.fail("'" + name + "' is there although it was not pushed", {key_});
  }

 private:
  struct Item {
    const Operation* push = nullptr;
    std::map<uint32_t, Instant> known;  // by region, when it first acknowledged or showed the item
    std::vector<const Operation*> pops;
    std::set<Bytes> followers;  // the items that a sight has shown behind it

    bool is_known_to(const Operation& o) const {
      const auto since = known.find(o.region);
      return since != known.end() && since->second < o.invoked;
    }
  };

  static void note_known(Item& item, const Operation& o) {
    Instant& since = item.known.try_emplace(o.region, o.returned).first->second;
    since = std::min(since, o.returned);
  }

  void note_push(const Operation& push) {
    if (push.rejected()) return;
    for (const Bytes& name : push.elements) {
      items_[name].push = &push;
      if (push.done()) note_known(items_[name], push);
    }
  }

  void fail(const std::string& what, const Operation& o) { verdict_.fail(what + ": " + describe(o), {key_}); }

  void check_not_popped(const Operation& sight) {
    for (const Bytes& name : sight.values)
      for (const Operation* pop : items_.at(name).pops)
        if (pop != &sight && pop->region == sight.region &&
            (sight.op == region::Op::lpop || pop->returned < sight.invoked))
          fail("'" + name + "' shows although #" + std::to_string(pop->id) + " has popped it", sight);
  }

  void check_order(const Operation& sight) {
    const std::vector<Bytes>& names = sight.values;
    for (size_t first = 0; first < names.size(); ++first) {
      Item& left = items_.at(names[first]);
      for (size_t second = first + 1; second < names.size(); ++second) {
        const Item& right = items_.at(names[second]);
        const bool is_split = !is_shared_queue(key_) && second > first + 1;
        if (right.followers.contains(names[first]) || right.is_known_to(*left.push) ||
            (left.push == right.push && (names[first] >= names[second] || is_split)))
          fail("'" + names[first] + "' and '" + names[second] + "' are out of order", sight);
        left.followers.insert(names[second]);
      }
    }
  }

  // The most items that pops without an answer may have taken by then.
  int64_t taken_unseen(Instant by) const {
    int64_t items = 0;
    for (const Operation* pop : open_pops_) items += pop->invoked <= by ? pop->amount : 0;
    return items;
  }

  // Whether the sight had to show the item, unless the item was popped before.
  bool is_due(const Item& item, const Operation& sight) const {
    const auto precedes = [&](const Bytes& name) { return item.followers.contains(name); };
    if (std::ranges::any_of(sight.values, precedes) && !is_shared_queue(key_)) return true;
    if (!item.is_known_to(sight)) return false;
    const bool is_whole = sight.op == region::Op::lrange || std::ssize(sight.values) < sight.amount;
    return is_whole || precedes(sight.values.back()) ||
           item.is_known_to(*items_.at(sight.values.back()).push);
  }

  void check_none_missing(const Operation& sight) {
    const std::set<Bytes> shown(sight.values.begin(), sight.values.end());
    const auto comes_before = [&](const Operation* pop) { return pop->invoked <= sight.returned; };
    int64_t missing = 0;
    for (const auto& [name, item] : items_)
      if (!shown.contains(name) && std::ranges::none_of(item.pops, comes_before) && is_due(item, sight) &&
          ++missing > taken_unseen(sight.returned))
        return fail("'" + name + "' is missing although nobody has popped it", sight);
  }

  const Bytes& key_;
  Verdict& verdict_;
  std::map<Bytes, Item> items_;
  std::vector<const Operation*> sights_, open_pops_;
};

class ReplacedListJudge {
 public:
  ReplacedListJudge(const std::vector<const Operation*>& operations, Verdict& verdict) : verdict_(verdict) {
    for (const Operation* o : operations) {
      if (o->rejected()) continue;
      const bool reads = o->op == region::Op::lrange;
      if (reads && o->done()) reads_.push_back(o);
      if (o->op == region::Op::script) replacements_.push_back(o);
      for (const Bytes& name : reads ? o->values : o->elements) {
        if (!reads) writers_[name] = o;
        if (o->done()) witnesses_[name].push_back(o);
      }
    }
  }

  void check_reads() {
    for (const Operation* read : reads_) {
      ++verdict_.judged;
      if (const std::string fault = fault_of(*read); !fault.empty())
        verdict_.fail(fault + ": " + describe(*read), {read->key});
    }
  }

 private:
  static bool precedes(const Operation* o, const Operation& read) {
    return o->region == read.region && o->returned < read.invoked;
  }
  static bool has_removed(const Operation* replacement, const Bytes& name) {
    return replacement->done() && replacement->shown.find(" " + name + " ") != Bytes::npos;
  }

  std::string fault_of(const Operation& read) {
    std::vector<Bytes> whole;
    for (const Bytes& name : read.values) {
      if (!writers_.contains(name)) return "'" + name + "' shows although it was not pushed";
      if (writers_.at(name)->op == region::Op::script) whole.push_back(name);
      for (const Operation* o : replacements_)
        if (precedes(o, read) && has_removed(o, name)) return "'" + name + "' shows although it was replaced";
    }
    if (!whole.empty() && whole != writers_.at(whole.front())->elements)
      return "the list is not exactly one replacement";
    for (const auto& [name, writer] : writers_) {
      if (std::ranges::none_of(witnesses_[name], [&](const Operation* o) { return precedes(o, read); }))
        continue;
      if (writer->op == region::Op::script && whole.empty()) return "the list shows no replacement";
      if (writer->op == region::Op::rpush && is_hidden(name, read))
        return "the push of '" + name + "' is hidden";
    }
    return {};
  }

  // A replacement without an answer may have read any item.
  bool is_hidden(const Bytes& name, const Operation& read) const {
    return std::ranges::count(read.values, name) == 0 &&
           std::ranges::none_of(replacements_, [&](const Operation* o) {
             return o->invoked <= read.returned && (o->open() || has_removed(o, name));
           });
  }

  Verdict& verdict_;
  std::vector<const Operation*> reads_, replacements_;
  std::map<Bytes, const Operation*> writers_;
  std::map<Bytes, std::vector<const Operation*>>
      witnesses_;  // These operations have acknowledged or shown the item.
};

}  // namespace

Verdict check_lists(const Evidence& e) {
  Verdict verdict{"lists"};
  std::map<Bytes, std::vector<const Operation*>> by_key;
  for (const Operation& o : e.expiring)
    if (is_queue(o.key)) by_key[o.key].push_back(&o);
  for (const auto& [key, operations] : by_key) {
    if (is_replaced_list(key)) {
      ReplacedListJudge(operations, verdict).check_reads();
      continue;
    }
    ListJudge judge(key, operations, verdict);
    if (!judge.check_origins()) break;
    judge.check_sights();
    if (const auto held = e.scripted.find(key); e.converged && held != e.scripted.end())
      judge.check_end(held->second, e);
  }
  return verdict;
}

}  // namespace atolldb::sim
