#pragma once
// What codes and outcomes are called in answers and metrics. The names are an interface.

#include "crdt/base/errc_name.h"
#include "region/request/request.h"

namespace atolldb::http {

const char* name_of(region::Outcome outcome);

}  // namespace atolldb::http
