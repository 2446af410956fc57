#include "region/core/operations/mutate_value.h"

#include <utility>

#include "crdt/deltas/context_codec.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_seen.h"

namespace atolldb::region {

Result<crdt::Mutation> mutate_value(crdt::Replica& data, const Request& request, const Dot& dot,
                                    crdt::Hlc stamp) {
  std::vector<BytesView> elements(request.args.begin(), request.args.end());
  if (is_conditional(request)) return mutate_seen(data, request, dot, stamp);
  switch (request.op) {
    case Op::set:
      return data.set(request.key, request.value, dot, stamp);
    case Op::del:
      return data.del(request.key, dot, stamp);
    case Op::add:
      return data.add(request.key, request.amount, dot, stamp);
    case Op::sadd:
      return data.sadd(request.key, elements, dot, stamp);
    case Op::sreplace:
      return data.sreplace(request.key, elements, dot, stamp);
    case Op::srem:
      return data.srem(request.key, elements, dot, stamp);
    case Op::hset: {
      if (elements.empty() || elements.size() % 2 != 0)
        return {Errc::invalid,
                "fields and values come in pairs; found " + std::to_string(elements.size()) + " arguments"};
      std::vector<crdt::Replica::FieldValue> fields;
      for (size_t i = 0; i < elements.size(); i += 2) fields.emplace_back(elements[i], elements[i + 1]);
      return data.hset(request.key, fields, dot, stamp);
    }
    case Op::hdel:
      return data.hdel(request.key, elements, dot, stamp);
    case Op::hadd:
      if (elements.size() != 1)
        return {Errc::invalid,
                "an increment names one field; found " + std::to_string(elements.size()) + " arguments"};
      return data.hadd(request.key, elements[0], request.amount, dot, stamp);
    case Op::set_context: {
      if (elements.empty() || elements.size() > 2)
        return {Errc::invalid, "a set with context has one context, and a field or none; found " +
                                   std::to_string(elements.size()) + " arguments"};
      auto context = crdt::decode_context(elements[0], request.key);
      if (!context) return context.error();
      if (elements.size() == 2)
        return data.hset_with_context(request.key, {elements[1], request.value}, *context, dot, stamp);
      return data.set_with_context(request.key, request.value, *context, dot, stamp);
    }
    case Op::expire:
    case Op::getex:
      return mutate_expiry(data, request, dot, stamp);
    default:
      return {Errc::invalid, "operation " + std::to_string(static_cast<int>(request.op)) +
                                 " is not one that this node knows"};
  }
}

Response response_of(const Request& request, crdt::Mutation& mutation) {
  Response response;
  response.number = mutation.count;
  response.value = std::move(mutation.value);
  response.found = takes_request_id(request.op) || mutation.found;
  response.values = std::move(mutation.values);
  return response;
}

}  // namespace atolldb::region
