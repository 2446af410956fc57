#pragma once
// A folder in a bucket has hundreds of increments, and reading an envelope takes several requests. The marker
// of the newest backup therefore repeats their envelopes (docs/internals/formats/backup.md). The list is only
// a cache: an envelope counts only for an object with the same ETag, and a damaged list is empty.

#include <map>
#include <string>

#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {

// Returns a line for the marker, or nothing for a local folder. Full backups are not listed, so that every
// reader notices if one of them has become unreadable.
std::string envelope_list_of(const Folder& folder);

// Returns the envelopes of a marker under the paths of their objects, each followed by its ETag.
std::map<std::string, Envelope> read_envelope_list(const std::string& marker);

}  // namespace atolldb::tools::backup
