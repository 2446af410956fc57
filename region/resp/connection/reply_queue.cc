#include "region/resp/connection/reply_queue.h"

namespace atolldb::resp {

void ReplyQueue::append_part(Output&& part) {
  if (!part.empty()) held.pass_if_large(output_);
  has_passed_part |= !part.empty() && (!held.is_active() || held.has_open_reply_begun());
  next().append(std::move(part));
  recount();
}

void ReplyQueue::release_messages(Session& session) {
  for (Bytes& message : session.subscriber->take_held()) {
    output_bytes_ += 1 + message.size();
    output_.tail().push_back(Writer::push_mark(session.protocol));
    output_.append(std::move(message));
  }
}

bool ReplyQueue::push(BytesView message, Session& session, bool must_wait) {
  if (session.subscriber->note_message(1 + message.size(), readable_bytes()) > limits_.message_bytes_max)
    return false;
  if (must_wait) {
    session.subscriber->hold(message);
    return true;
  }
  release_messages(session);
  output_bytes_ += 1 + message.size();
  output_.tail().push_back(Writer::push_mark(session.protocol));
  output_.append(message);
  return true;
}

}  // namespace atolldb::resp
