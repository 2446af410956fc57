#include "region/http/protocol/names.h"

namespace atolldb::http {

using region::Outcome;

const char* name_of(Outcome outcome) {
  switch (outcome) {
    case Outcome::done:
      return "done";
    case Outcome::rejected:
      return "rejected";
    case Outcome::unknown:
      return "unknown";
  }
  return "other";
}

}  // namespace atolldb::http
