#include "region/services/slow/entry.h"

namespace atolldb::slow {

std::optional<Bytes> Entry::key_for(const region::Access& access, region::Who reader) const {
  const bool is_whole = key_bytes <= key.size();
  if (!access.may(reader, is_whole ? region::Need::read : region::Need::prefix_read, key))
    return std::nullopt;
  return is_whole ? key : key + "... (" + std::to_string(key_bytes - key.size()) + " more bytes)";
}

// Each entry is a bin of its own, so that later versions can append fields.
Bytes encode_excerpt(const Excerpt& excerpt) {
  Bytes bytes;
  crdt::Writer whole(bytes);
  whole.integer(excerpt.threshold_us);
  whole.array(excerpt.entries.size());
  for (const Entry& entry : excerpt.entries) {
    Bytes fields;
    crdt::Writer out(fields);
    out.uint(entry.id);
    out.uint(entry.time_ms);
    entry.waits.write(out);
    out.uint(static_cast<uint8_t>(entry.port));
    out.uint(entry.key_bytes);
    out.uint(entry.database);
    out.uint(raw(entry.coordinator));
    for (const Bytes* text : {&entry.command, &entry.key, &entry.client, &entry.client_name, &entry.user})
      out.bin(*text);
    whole.bin(fields);
  }
  return bytes;
}

std::optional<Excerpt> decode_excerpt(BytesView bytes) {
  crdt::Reader whole(bytes);
  Excerpt excerpt{whole.integer(), {}};
  for (size_t left = whole.array(); left > 0; --left) {
    crdt::Reader in(whole.bin());
    Entry& entry = excerpt.entries.emplace_back();
    entry.id = in.uint();
    entry.time_ms = in.uint();
    entry.waits = Waits::read(in);
    entry.port = static_cast<Port>(in.uint(kPortNames.size() - 1));
    entry.key_bytes = in.uint();
    entry.database = static_cast<uint8_t>(in.uint(UINT8_MAX));
    entry.coordinator = static_cast<NodeNumber>(in.uint(UINT16_MAX));
    for (Bytes* text : {&entry.command, &entry.key, &entry.client, &entry.client_name, &entry.user})
      *text = in.bin();
    if (!in.ok()) return std::nullopt;
  }
  return whole.ok() ? std::optional(std::move(excerpt)) : std::nullopt;
}

std::string describe(const Waits& waits) {
  std::string text;
  for (Waits rest = waits; text.empty() || micros_of(std::ranges::max(rest.times)) > 0;) {
    text.append(text.empty() ? "" : ", ").append(rest.name_of_longest());
    const int64_t us = micros_of(std::exchange(*std::ranges::max_element(rest.times), Duration{}));
    text += " " + std::to_string(us / 1'000) + "." + std::to_string(1'000 + us % 1'000).substr(1) + " ms";
  }
  return text;
}

}  // namespace atolldb::slow
