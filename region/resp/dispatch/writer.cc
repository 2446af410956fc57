#include "region/resp/dispatch/writer.h"

#include <charconv>
#include <utility>

namespace atolldb::resp {

void Writer::line(char kind, int64_t number) {
  char text[24];
  text[0] = kind;
  char* const end = std::to_chars(text + 1, text + 22, number).ptr;
  end[0] = '\r';
  end[1] = '\n';
  out_->append(BytesView(text, static_cast<size_t>(end + 2 - text)));
}

void Writer::simple(BytesView text) {
  Bytes& out = out_->tail();
  out.push_back('+');
  out.append(text).append("\r\n");
}

void Writer::error(const char* text) { error(Failure(text)); }

void Writer::error(const Failure& failure) {
  statistics_->fail(failure.text);
  out_->append(failure.reply());
}

// The buffer grows once. Otherwise the line end after the value would move the whole value.
void Writer::bulk(BytesView value) {
  line('$', static_cast<int64_t>(value.size()));
  Bytes& out = out_->tail();
  out.reserve(out.size() + value.size() + 2);
  out.append(value).append("\r\n");
}

void Writer::bulk(Bytes&& value) {
  if (value.size() < Output::kOwnBufferBytes) return bulk(BytesView(value));
  line('$', static_cast<int64_t>(value.size()));
  out_->append(std::move(value));
  out_->append(BytesView("\r\n"));
}

void Writer::real(BytesView digits) {
  if (!three()) return bulk(digits);
  out_->tail().append(",").append(digits).append("\r\n");
}

void Writer::verbatim(BytesView text) {
  if (!three()) return bulk(text);
  line('=', static_cast<int64_t>(text.size() + 4));
  Bytes& out = out_->tail();
  out.append("txt:").append(text).append("\r\n");
}

void Writer::null() { out_->append(three() ? BytesView("_\r\n") : BytesView("$-1\r\n")); }
void Writer::boolean(bool value) {
  out_->append(three() ? BytesView(value ? "#t\r\n" : "#f\r\n") : BytesView(value ? ":1\r\n" : ":0\r\n"));
}

}  // namespace atolldb::resp
