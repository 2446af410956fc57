#pragma once
// Requests and responses as MessagePack (docs/internals/formats/client.md). A frame is an array: version,
// kind (1 request, 2 response), then the messages, so that one frame carries many. Decoding validates
// everything and allocates no more than the frame's own size allows.
//
// An operation that this version does not know decodes; it is for the engine to answer Errc::invalid for that
// one request, while the others of its frame go on.

#include <span>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "region/request/request.h"

namespace atolldb::region {

inline constexpr size_t kClientFrameBytesMax = 32u << 20;
// Between the nodes of a region a frame may hold a whole transaction, or its replies.
inline constexpr size_t kForwardedFrameBytesMax = 96u << 20;
inline constexpr size_t kClientFrameMessagesMax = 4096;
inline constexpr size_t kClientFrameItemsMax = 1u << 18;  // args and values of all messages of a frame

// Requires: at most kClientFrameMessagesMax messages, and encoded_bytes_max() of all together at most
// kClientFrameBytesMax.
Bytes encode_requests(const std::vector<Request>& requests);
Bytes encode_requests(std::span<const Request* const> requests);
// Clients of a cluster with slots mark their frames with a version of their own. A client that places keys
// differently from the cluster, such as an older library with an edited topology file, is thus refused.
Bytes encode_client_requests(std::span<const Request* const> requests, bool by_slots);
Bytes encode_responses(const std::vector<Response>& responses);
Bytes encode_responses(std::span<const Response* const> responses);
// An upper bound of what the message adds to a frame, for filling frames up to their limit.
size_t encoded_bytes_max(const Request& request);
size_t encoded_bytes_max(const Response& response);

// Errc::version: the frame names another version. Errc::corrupt: not a frame of this protocol.
// Errc::too_large: over one of the three limits above.
Result<std::vector<Request>> decode_requests(BytesView frame, size_t bytes_max = kClientFrameBytesMax);
Result<std::vector<Request>> decode_client_requests(BytesView frame, bool by_slots);
Result<std::vector<Response>> decode_responses(BytesView frame, size_t bytes_max = kClientFrameBytesMax);

// These functions handle the frames with one message that nodes forward to each other, and allocate only for
// the message's own strings. The encoders replace the content of `frame`. The decoders need a
// default-constructed message, and return false unless the frame is valid and has exactly one message.
void encode_forwarded(const Request& request, Bytes& frame);
void encode_forwarded(const Response& response, Bytes& frame);
bool decode_forwarded(BytesView frame, Request& request);
bool decode_forwarded(BytesView frame, Response& response);

}  // namespace atolldb::region
