#pragma once
// Lists the objects of a folder in a bucket.

#include <string>
#include <vector>

#include "tools/atoll/transfer/files/location.h"

namespace atolldb::tools::backup {

// The names are those within the folder.
struct ListingScope {
  std::string prefix = {}, after = {};
  // The result may lack the names with this prefix, of which a bucket can have very many.
  std::string unwanted_prefix = {};
  bool has_one_page = false;
};

Result<std::vector<ListedFile>> list_objects(const std::string& folder, const ListingScope& scope);

}  // namespace atolldb::tools::backup
