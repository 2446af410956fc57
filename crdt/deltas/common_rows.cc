#include "crdt/deltas/common_rows.h"

#include "crdt/deltas/delta_codec.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

namespace {

// A header holds nothing but a context.
class HeaderRows final : public RowType {
 public:
  constexpr HeaderRows() : RowType({.part_fields = 3}) {}

  bool is_valid(const RowName& name) const override { return name.id == RowId{}; }

  void write_live(Writer& writer, const Row&) const override { writer.array(0); }
  void read_live(Reader& reader, const RowName&, Row&) const override {
    if (reader.array() != 0) reader.fail("a header has no live dots");
  }

  void write_part(Writer& writer, const Part& part) const override { write_context(writer, part); }
  void read_part(Reader& reader, size_t contexts, Part& part) const override {
    read_context(reader, contexts, part);
  }
};

// A journal row holds an encoded record, and the dots of the updates that overwrote the record's value.
class JournalRows final : public RowType {
 public:
  constexpr JournalRows() : RowType({.part_fields = 5}) {}

  void write_live(Writer& writer, const Row& row) const override {
    write_subject(writer, row.subject, row.live);
  }
  void read_live(Reader& reader, const RowName& name, Row& row) const override {
    row.live = read_checked(reader, name, row.subject);
  }

  void write_part(Writer& writer, const Part& part) const override {
    write_id(writer, part.name);
    write_context(writer, part);
    write_subject(writer, part.subject, part.live);
  }
  void read_part(Reader& reader, size_t contexts, Part& part) const override {
    read_id(reader, part.name);
    read_context(reader, contexts, part);
    part.live = read_checked(reader, part.name, part.subject);
  }

 private:
  static std::vector<Live> read_checked(Reader& reader, const RowName& name, Bytes& subject) {
    std::vector<Live> live = read_subject(reader, subject);
    if (live.empty() || !reader.ok()) return live;
    const Result<JournalRecord> record = decode_journal_record(subject);
    if (!record || name_of(*record) != name) reader.fail(kForeignSubject);
    return live;
  }
};

constexpr HeaderRows kHeaderInstance;
constexpr JournalRows kJournalInstance;

}  // namespace

constinit const RowType& kHeaderRows = kHeaderInstance;
constinit const RowType& kJournalRows = kJournalInstance;

}  // namespace atolldb::crdt
