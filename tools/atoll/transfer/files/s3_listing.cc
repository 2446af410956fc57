#include "tools/atoll/transfer/files/s3_listing.h"

#include <cstdlib>

#include "crdt/base/time.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/s3_request.h"
#include "tools/atoll/transfer/files/s3_xml.h"

namespace atolldb::tools::backup {
namespace {

// Returns false if the page is not valid.
bool add_listed_objects(std::string_view page, const std::string& after, std::vector<ListedFile>& files) {
  constexpr size_t kTimeWithSecondsBytes = 19;
  for (std::string_view object; !(object = take_element(page, "Contents")).empty();) {
    const auto ms = parse_time(element_text(object, "LastModified").substr(0, kTimeWithSecondsBytes) + "Z");
    if (!ms) return false;
    const int64_t ns = Duration::millis(static_cast<int64_t>(*ms)).ns;
    std::string name = file_name_of(element_text(object, "Key"));
    const std::string storage = element_text(object, "StorageClass");
    if (name > after)
      files.push_back({std::move(name), std::strtoull(element_text(object, "Size").c_str(), nullptr, 10), ns,
                       ns, element_text(object, "ETag"), storage == "GLACIER" || storage == "DEEP_ARCHIVE"});
  }
  return true;
}

}  // namespace

// In a bucket with versions, a page can be empty, because the markers of deleted objects have filled it.
Result<std::vector<ListedFile>> list_objects(const std::string& folder, const ListingScope& scope) {
  const auto place = parse_bucket_path(folder);
  if (!place) return place.error();
  const Error garbled{Errc::invalid, "cannot read " + folder + ": the store's listing is not valid"};
  const std::string within = place->key.empty() ? "" : place->key + "/";
  S3Request request{.path = folder, .root = "ListBucketResult", .is_listing = true};
  request.query = {
      {"list-type", "2"}, {"delimiter", "/"}, {"max-keys", "1000"}, {"prefix", within + scope.prefix}};
  std::string after = scope.after, skip_to = scope.unwanted_prefix.empty() ? "" : scope.unwanted_prefix + "~";
  if (!after.empty()) request.query["start-after"] = within + after;
  for (std::vector<ListedFile> files;; skip_to.clear()) {
    const auto page = send_to_store(request);
    if (!page) return page.error();
    if (!add_listed_objects(page->body, after, files)) return garbled;
    if (scope.has_one_page || element_text(page->body, "IsTruncated") != "true") return files;
    if (!skip_to.empty() && (files.empty() || files.back().name < skip_to)) {
      request.query["start-after"] = within + (after = skip_to);
      continue;
    }
    const std::string next = element_text(page->body, "NextContinuationToken");
    request.query.erase("start-after");
    if (next.empty() || std::exchange(request.query["continuation-token"], next) == next) return garbled;
  }
}

}  // namespace atolldb::tools::backup
