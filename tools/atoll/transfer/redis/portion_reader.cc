#include "tools/atoll/transfer/redis/portion_reader.h"

#include <algorithm>
#include <array>
#include <unordered_set>
#include <utility>

#include "crdt/base/printable.h"
#include "region/rdb/output.h"

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kPortionItemsMax = 1000;

struct CollectionForm {
  BytesView type, count_command, read_command;
  char rdb_code;
  uint64_t items_per_sample;  // MEMORY USAGE samples the nodes of a list, which hold many items each.

  size_t strings_per_item() const { return type == "hash" || type == "zset" ? 2 : 1; }
};
constexpr std::array<CollectionForm, 4> kCollectionForms{{{"list", "LLEN", "LRANGE", 1, 1000},
                                                          {"set", "SCARD", "SSCAN", 2, 16},
                                                          {"zset", "ZCARD", "ZSCAN", 3, 16},
                                                          {"hash", "HLEN", "HSCAN", 4, 16}}};

// Nobody reads the format version and the checksum at the end of a DUMP.
Bytes as_dump(char rdb_code, uint64_t length, BytesView content) {
  constexpr size_t kTrailerBytes = 10;
  Bytes out(1, rdb_code);
  rdb::append_number(out, length);
  return out.append(content).append(kTrailerBytes, '\0');
}

class PortionReader {
 public:
  PortionReader(Server& server, uint64_t database, BytesView name, uint64_t bytes)
      : server_(server), database_(std::to_string(database)), name_(name), bytes_(bytes) {}

  Result<Bytes> read() {
    const auto type = call({"TYPE", name_});
    if (!type) return type.error();
    if (type->text == "none") return Bytes();
    if (type->text == "string") return read_string();
    const auto* const form = std::ranges::find(kCollectionForms, type->text, &CollectionForm::type);
    if (form == kCollectionForms.end()) return {Errc::refused, "its type is " + printable(type->text)};
    if (Status checked = check_items(*form); !checked) return checked.error();
    if (Status read = form->type == "list" ? read_list() : scan(*form); !read) return read.error();
    return items_ == 0 ? Bytes() : as_dump(form->rdb_code, items_, content_);
  }

 private:
  Result<Reply> call(std::initializer_list<BytesView> words) {
    auto replies = server_.ask([&](Connection& connection) {
      connection.queue({"SELECT", database_});
      connection.queue(words);
      connection.queue({"INFO", "memory"});
    });
    if (!replies) return replies.error();
    server_.limits().note_memory(Info(replies->back().text));
    return std::move((*replies)[1]);
  }

  Result<uint64_t> call_for_number(std::initializer_list<BytesView> words) {
    const auto reply = call(words);
    if (!reply) return reply.error();
    return static_cast<uint64_t>(parse_integer(reply->text).value_or(0));
  }

  Result<Bytes> read_string() {
    for (;;) {
      const uint64_t wanted = server_.limits().batch_bytes(), first = content_.size();
      const auto part = call({"GETRANGE", name_, std::to_string(first), std::to_string(first + wanted - 1)});
      if (!part) return part.error();
      content_ += part->text;
      if (part->text.size() < wanted) return as_dump(0, content_.size(), content_);
    }
  }

  // No command tells the size of one item. An item that is much larger than the others makes a sampled size
  // differ from the exact size by at least its own bytes, whether the sample has the item or not.
  Status check_items(const CollectionForm& form) {
    const auto count = call_for_number({form.count_command, name_});
    if (!count) return count.error();
    const std::string samples = std::to_string(1 + *count / form.items_per_sample);
    const auto estimate = call_for_number({"MEMORY", "USAGE", name_, "SAMPLES", samples});
    if (!estimate) return estimate.error();
    item_bytes_ = 1 + bytes_ / std::max<uint64_t>(1, *count);
    const uint64_t unevenness = std::max(bytes_, *estimate) - std::min(bytes_, *estimate);
    if (*count > 0 && item_bytes_ + unevenness > server_.limits().reply_bytes_max())
      return {Errc::refused, "a single item may be too large"};
    return form.type == "hash" ? check_field_ttls() : ok();
  }

  // HSCAN does not show them. Redis and Valkey count such hashes under different names.
  Status check_field_ttls() {
    const auto keyspace = server_.ask_info("keyspace");
    if (!keyspace) return keyspace.error();
    for (const char* counter : {"subexpiry", "keys_with_volatile_items"})
      if (parse_integer(keyspace->part("db" + database_, counter)).value_or(0) > 0)
        return {Errc::refused, "its fields may have TTLs"};
    return ok();
  }

  uint64_t portion_items() const {
    return std::clamp<uint64_t>(server_.limits().batch_bytes() / item_bytes_, 1, kPortionItemsMax);
  }

  void add_string(const Bytes& text) { rdb::append_string(content_, text); }

  Status read_list() {
    for (;;) {
      const uint64_t wanted = portion_items();
      const auto part = call({"LRANGE", name_, std::to_string(items_), std::to_string(items_ + wanted - 1)});
      if (!part) return part.error();
      for (const Reply& item : part->items) add_string(item.text);
      items_ += part->items.size();
      if (part->items.size() < wanted) return ok();
    }
  }

  // A scan may return an item twice.
  Status scan(const CollectionForm& form) {
    std::unordered_set<Bytes> names;
    Bytes cursor = "0";
    do {
      const auto page = call({form.read_command, name_, cursor, "COUNT", std::to_string(portion_items())});
      if (!page) return page.error();
      if (page->items.size() != 2) return strange_reply(server_.address(), "a SCAN command");
      cursor = page->items[0].text;
      const std::vector<Reply>& strings = page->items[1].items;
      for (size_t i = 0; i + form.strings_per_item() <= strings.size(); i += form.strings_per_item()) {
        if (!names.insert(strings[i].text).second) continue;
        add_string(strings[i].text);
        if (form.type == "hash") add_string(strings[i + 1].text);
        if (form.type == "zset")
          content_ += static_cast<char>(strings[i + 1].text.size()) + strings[i + 1].text;
      }
    } while (cursor != "0");
    items_ = names.size();
    return ok();
  }

  Server& server_;
  const std::string database_;
  const BytesView name_;
  const uint64_t bytes_;
  uint64_t item_bytes_ = 1, items_ = 0;
  Bytes content_;  // the items so far, in the encoding of RDB files
};

}  // namespace

Result<Bytes> read_in_portions(Server& server, uint64_t database, BytesView name, uint64_t bytes) {
  return PortionReader(server, database, name, bytes).read();
}

}  // namespace atolldb::tools::migration
