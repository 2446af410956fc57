#pragma once
// Calls the handler that an operation's row names (operations.def). Each layer instantiates these templates
// for its own site. The compiler looks up only the handlers of that site, and only there, so this layer needs
// no declarations of them. A handler that is missing or has the wrong signature is a compile error at its
// site, and so are two rows with one number. Each call compiles to a plain switch.

#include <algorithm>
#include <utility>

#include "region/request/operations.h"

namespace atolldb::region {

// Calls a free function of this namespace. Returns otherwise() for an operation of another site or effect.
template <OpSite kSite, OpEffect kEffect, typename Otherwise, typename... Args>
auto call_handler(Op op, const Otherwise& otherwise, Args&&... args) -> decltype(otherwise()) {
  switch (op) {
#define ATOLL_OPERATION(name, number, effect, right, site, handler, ...) \
  case Op::name:                                                         \
    if constexpr (OpSite::site == kSite && OpEffect::effect == kEffect)  \
      return handler(std::forward<Args>(args)...);                       \
    break;
#include "region/request/operations.def"
#undef ATOLL_OPERATION
  }
  return otherwise();
}

// Calls a member function of `handlers`. Requires: the operation belongs to the site.
template <OpSite kSite, typename Handlers, typename... Args>
void call_member_handler(Op op, Handlers&& handlers, Args&&... args) {
  switch (op) {
#define ATOLL_OPERATION(name, number, effect, right, site, handler, ...)                \
  case Op::name:                                                                        \
    if constexpr (OpSite::site == kSite) handlers.handler(std::forward<Args>(args)...); \
    break;
#include "region/request/operations.def"
#undef ATOLL_OPERATION
  }
}

// Whether some site calls the row's handler.
constexpr bool is_dispatched(const OpInfo& row) {
  const bool has_quorum = row.effect == OpEffect::read || row.effect == OpEffect::write;
  if (row.site == OpSite::coordinator) return row.effect != OpEffect::control;
  return row.effect == OpEffect::unknown ||
         has_quorum == (row.site == OpSite::value || row.site == OpSite::partition);
}
static_assert(std::ranges::all_of(kOperations, is_dispatched), "a row's effect does not fit its site");
static_assert(!is_known(Op{0}), "the codec decodes numbers above 255 as 0");

}  // namespace atolldb::region
