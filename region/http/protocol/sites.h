#pragma once
// Which web pages may call this node. A browser sends what a page of any site tells it to, also to a node
// that only its user reaches. Such a page can write without seeing an answer (cross-site request forgery);
// one whose own name has been pointed at the node can read as well (DNS rebinding). Other clients do not
// notice this.

#include <optional>
#include <string>
#include <vector>

#include "region/http/protocol/call.h"

namespace atolldb::http {

struct Sites {
  // Names that a Host may have besides addresses and names that no site of the Internet can have. Nothing:
  // any.
  std::optional<std::vector<std::string>> hosts;
  // Other sites whose pages may write, and read what is answered: "https://app.example.com".
  std::vector<std::string> origins;
  bool has_console = true;  // whether the node serves its own page

  // Why the call is refused. Nothing: it is not.
  std::optional<Answer> refuse(const Call& call) const;
  // Has the browser hand the answer to the page that called, where the page's site is one of `origins`
  // (CORS).
  void share(const Call& call, Answer& answer) const;
};

}  // namespace atolldb::http
