#pragma once
// One description of a message serves both directions: a struct lists its fields once, as
//
//   void fields(auto& io) { io(partition, epoch, entries); }
//
// and FieldsOut writes them in that order, FieldsIn reads them back. A message is an array whose first
// element is its type. Readers take messages that have more fields than they know (a newer version's) and
// refuse those that have fewer. Optional fields come last, and are written only if a condition holds:
//
//   io.behind(verdict != Verdict::none, verdict, judged);

#include <cstdint>
#include <limits>
#include <type_traits>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/encoding/codec.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/encoding/wire.h"

namespace atolldb::crdt {

class FieldsCount {
 public:
  template <typename... T>
  void operator()(const T&...) {
    count += sizeof...(T);
  }
  template <typename... T>
  void behind(bool there, const T&...) {
    if (there) count += sizeof...(T);
  }
  size_t count = 0;
};

class FieldsOut {
 public:
  explicit FieldsOut(Bytes& out, DotForm dots = DotForm::plain) : out_(out), writer_(out), dots_(dots) {}
  template <typename... T>
  void operator()(const T&... values) {
    (put(values), ...);
  }
  // Writes optional fields if `there` is true. All earlier optional fields must then be present too.
  template <typename... T>
  void behind(bool there, const T&... values) {
    if (there) (put(values), ...);
  }

 private:
  template <typename T>
  requires std::is_enum_v<T>
  void put(T value) { writer_.uint(static_cast<uint64_t>(value)); }
  template <typename T>
  requires std::is_unsigned_v<T>
  void put(T value) {
    if constexpr (std::is_same_v<T, bool>)
      writer_.boolean(value);
    else
      writer_.uint(value);
  }
  void put(Hlc h) { writer_.uint(h.value); }
  void put(const Actor& a) {
    writer_.array(3);
    (*this)(a.node, a.start, a.random);
  }
  void put(const Dot& d) {
    writer_.array(2);
    (*this)(d.actor, d.counter);
  }
  void put(const Epoch& e) {
    writer_.array(3);
    (*this)(e.number, e.node, e.start);
  }
  void put(BytesView b) { writer_.bin(b); }
  void put(const Bytes& b) { writer_.bin(b); }
  // A key of database 0 is written as its bytes alone, which released versions read.
  void put(KeyView key) {
    if (key.database() == 0) return writer_.bin(key.bytes());
    writer_.array(2);
    writer_.bin(key.bytes());
    writer_.uint(key.database());
  }
  void put(const Key& key) { put(KeyView(key)); }
  void put(const DotSet& set) { dots_ == DotForm::packed ? write_packed(writer_, set) : encode(set, out_); }
  template <typename A, typename B>
  void put(const std::pair<A, B>& p) {
    writer_.array(2);
    (*this)(p.first, p.second);
  }
  template <typename T>
  void put(const std::vector<T>& list) {
    writer_.array(list.size());
    for (const T& item : list) put(item);
  }
  template <typename T>
  requires std::is_class_v<T>
  void put(const T& nested) {
    FieldsCount count;
    const_cast<T&>(nested).fields(count);
    writer_.array(count.count);
    const_cast<T&>(nested).fields(*this);
  }

  Bytes& out_;
  Writer writer_;
  const DotForm dots_;
};

class FieldsIn {
  static constexpr char kArrayOfTwo = '\x92';

 public:
  // `more` is the number of elements after the required fields.
  FieldsIn(Reader& reader, size_t more) : reader_(reader), more_(more) {}
  template <typename... T>
  void operator()(T&... values) {
    (get(values), ...);
  }
  template <typename... T>
  void behind(bool, T&... values) {
    if (more_ < sizeof...(T)) return;
    more_ -= sizeof...(T);
    (get(values), ...);
  }
  // Skips the fields that a newer version has appended.
  void skip_rest() {
    for (; more_ > 0 && reader_.ok(); --more_) reader_.skip();
  }

 private:
  template <typename T>
  requires std::is_unsigned_v<T>
  void get(T& value) {
    if constexpr (std::is_same_v<T, bool>)
      value = reader_.boolean();
    else
      value = static_cast<T>(reader_.uint(std::numeric_limits<T>::max()));
  }
  template <typename T>
  requires std::is_enum_v<T>
  void get(T& value) {
    value = static_cast<T>(reader_.uint(std::numeric_limits<std::underlying_type_t<T>>::max()));
  }
  void get(Hlc& h) { h.value = reader_.uint(); }
  void get(Actor& a) {
    reader_.array_of(3);
    (*this)(a.node, a.start, a.random);
  }
  void get(Dot& d) {
    reader_.array_of(2);
    (*this)(d.actor, d.counter);
    if (d.counter > kDotCounterMax) reader_.fail("a dot's counter is over 48 bits");
  }
  void get(Epoch& e) {
    reader_.array_of(3);
    (*this)(e.number, e.node, e.start);
  }
  void get(BytesView& b) { b = reader_.bin(); }
  void get(Bytes& b) { b = Bytes(reader_.bin()); }
  void get(KeyView& key) {
    if (!reader_.rest().starts_with(kArrayOfTwo)) return void(key = reader_.bin());
    reader_.array_of(2);
    const BytesView bytes = reader_.bin();
    key = KeyView(bytes, static_cast<uint8_t>(reader_.uint(kDatabases - 1)));
    if (key.database() == 0) reader_.fail("database 0 is not said");
  }
  void get(Key& key) {
    KeyView view;
    get(view);
    key = Key(view);
  }
  void get(DotSet& set) { set = read_any_form(reader_); }
  template <typename A, typename B>
  void get(std::pair<A, B>& p) {
    reader_.array_of(2);
    (*this)(p.first, p.second);
  }
  template <typename T>
  void get(std::vector<T>& list) {
    const size_t count = reader_.array();
    list.clear();
    for (size_t i = 0; i < count && reader_.ok(); ++i) get(list.emplace_back());
  }
  template <typename T>
  requires std::is_class_v<T>
  void get(T& nested) {
    FieldsCount count;
    nested.fields(count);
    const size_t found = reader_.array();
    if (found < count.count) return reader_.fail("a field is missing");
    FieldsIn inner(reader_, found - count.count);
    nested.fields(inner);
    inner.skip_rest();
  }

  Reader& reader_;
  size_t more_;
};

// [type, fields...]
template <typename Message>
void encode_typed(uint8_t type, const Message& message, Bytes& out, DotForm dots = DotForm::plain) {
  FieldsCount count;
  const_cast<Message&>(message).fields(count);
  Writer writer(out);
  writer.array(1 + count.count);
  writer.uint(type);
  FieldsOut io(out, dots);
  const_cast<Message&>(message).fields(io);
}

// Decodes a message's fields. The caller has already read the array's size (`elements`) and the type.
template <typename Message>
bool decode_typed(Reader& reader, size_t elements, Message& message) {
  FieldsCount count;
  message.fields(count);
  if (elements < 1 + count.count) {
    reader.fail("a field is missing");
    return false;
  }
  FieldsIn io(reader, elements - 1 - count.count);
  message.fields(io);
  io.skip_rest();
  return reader.ok();
}

}  // namespace atolldb::crdt
