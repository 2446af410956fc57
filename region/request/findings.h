#pragma once
// The request and the response of Op::get_many. Each is a sequence of MessagePack values in `value`, so that
// no key needs memory of its own. The request lists the keys, and the response has a finding for each key.

#include "crdt/encoding/wire.h"

namespace atolldb::region {

inline constexpr size_t kSharedKeysMax = 1024;
// Larger values are declined, because only ordinary reads are paced by the size of their replies.
inline constexpr size_t kSharedValueBytesMax = 4095;

// Says what Op::get_many has found under one key. A declined key has to be read with Op::get.
struct Finding {
  enum class Kind : uint8_t { declined, absent, value };
  Kind kind = Kind::declined;
  BytesView value = {};

  bool is_declined() const { return kind == Kind::declined; }

  void append_to(Bytes& findings) const {
    crdt::Writer out(findings);
    if (kind == Kind::value) return out.bin(value);
    if (kind == Kind::absent) return out.nil();
    out.boolean(false);
  }
  // All keys behind the end of the findings are declined.
  static Finding read(crdt::Reader& findings) {
    constexpr BytesView kFalse = "\xc2";
    if (findings.at_end() || findings.try_raw(kFalse)) return {};
    if (findings.try_nil()) return {Kind::absent};
    const BytesView found = findings.bin();
    return findings.ok() ? Finding{Kind::value, found} : Finding{};
  }
};

}  // namespace atolldb::region
