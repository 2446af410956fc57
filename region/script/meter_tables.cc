// What tables cost: chains of colliding keys, rehashing, empty slots, and chains of metatables. Every write
// to a table passes through this file, so read-only tables are enforced here as well.

#include <algorithm>
#include <bit>
#include <climits>
#include <span>
#include <vector>

#include "region/script/layout.h"
#include "region/script/meter.h"

namespace atolldb::script {

using layout::Node;
using layout::Table;
using layout::Value;

extern "C" {
const Value* plain_luaH_get(const Table* table, const Value* key);
const Value* plain_luaH_getnum(const Table* table, int key);
const Value* plain_luaH_getstr(const Table* table, const layout::String* key);
Value* plain_luaH_set(lua_State* lua, Table* table, const Value* key);
Value* plain_luaH_setnum(lua_State* lua, Table* table, int key);
Value* plain_luaH_setstr(lua_State* lua, Table* table, const layout::String* key);
int plain_luaH_getn(const Table* table);
int plain_luaH_next(lua_State* lua, const Table* table, Value* key);
}

namespace {

constexpr uint8_t kReadOnlyMark = 0x80;  // Lua's collector uses the other seven bits
constexpr uint64_t kFreeKeys = 4;        // of a chain; each further key costs a step
constexpr uint32_t kUnmeteredNodes = 8, kUnmeteredSlots = 32;
constexpr uint64_t kSlotsInStep = 4, kHashSteps = 1, kMetatableSteps = 2;
// Rehashing a larger table misses the processor's cache at every node.
constexpr uint64_t kCachedNodes = 16'384, kUncachedNodeSteps = 12;

Value number_key(int key) { return {{.number = static_cast<double>(key)}, LUA_TNUMBER}; }
Value string_key(const layout::String* key) { return {{.string = key}, LUA_TSTRING}; }

// Returns the node at which Lua begins to look for the key, in a table of `nodes` nodes.
uint32_t first_node(const Value& key, uint32_t nodes) {
  const uint32_t mask = nodes - 1;
  switch (key.type) {
    case LUA_TNIL:
      return 0;
    case LUA_TSTRING:
      return key.as.string->hash & mask;
    case LUA_TBOOLEAN:
      return static_cast<uint32_t>(key.as.boolean) & mask;
    case LUA_TNUMBER: {
      const uint64_t bits = key.as.number == 0 ? 0 : std::bit_cast<uint64_t>(key.as.number);
      return static_cast<uint32_t>(bits + (bits >> 32)) % (mask | 1);
    }
    default:
      return static_cast<uint32_t>(reinterpret_cast<uintptr_t>(key.as.object)) % (mask | 1);
  }
}

bool is_in_array(const Table& table, const Value& key) {
  return key.type == LUA_TNUMBER && key.as.number >= 1 && key.as.number <= table.array_size &&
         static_cast<int>(key.as.number) == key.as.number;
}

// Returns the price of walking the chain.
uint64_t note_chain(Meter& meter, uint64_t keys) {
  if (keys <= kFreeKeys) return 0;
  meter.longest_chain = std::max(meter.longest_chain, keys);
  return keys - kFreeKeys;
}

void charge_lookup(const Table& table, const Value& key) {
  if (table.node_count() <= kUnmeteredNodes || is_in_array(table, key) || current_meter == nullptr) return;
  uint64_t keys = 0;
  for (const Node* node = table.nodes + first_node(key, table.node_count()); node != nullptr;
       node = node->next)
    ++keys;
  charge(kHashSteps + note_chain(*current_meter, keys));
}

// A missing key leads on to the metatable, and one instruction may pass through a hundred of them.
void charge_miss(const Table& table, const Value& found) {
  if (table.metatable != nullptr && found.type == LUA_TNIL) charge(kMetatableSteps);
}

void refuse_if_read_only(lua_State* lua, const Table& table) {
  if ((table.marks & kReadOnlyMark) == 0) return;
  luaL_checkstack(lua, 2, "no room for an error");
  luaL_where(lua, 0);
  lua_pushliteral(lua, "Attempt to modify a readonly table");
  lua_concat(lua, 2);
  lua_error(lua);
}

template <typename FindSlot>
Value* slot_to_write(lua_State* lua, const Table& table, const Value& key, const FindSlot& find_slot) {
  refuse_if_read_only(lua, table);
  Meter* meter = current_meter;
  if (meter == nullptr) return find_slot();
  charge_lookup(table, key);
  meter->written = &table;
  Value* slot = find_slot();
  meter->written = nullptr;
  charge_miss(table, *slot);
  return slot;
}

uint64_t slot_count(const Table& table) {
  return static_cast<uint64_t>(table.array_size) + table.node_count();
}

// Returns how many slots a traversal has passed when it stands at this key. Requires: the table has the key.
uint64_t slots_up_to(const Table& table, const Value& key) {
  if (key.type == LUA_TNIL) return 0;
  if (is_in_array(table, key)) return static_cast<uint64_t>(key.as.number);
  charge_lookup(table, key);
  const auto* node = reinterpret_cast<const Node*>(plain_luaH_get(&table, &key));
  return static_cast<uint64_t>(table.array_size + (node - table.nodes) + 1);
}

// Lua doubles an index until it finds nil, and then bisects. If the index overflows, Lua counts from 1.
uint64_t lookups_for_length(const Table& table, int length) {
  uint64_t lookups = 1;
  for (int64_t index = int64_t{table.array_size} + 1; index <= INT_MAX; index *= 2, lookups += 2)
    if (plain_luaH_getnum(&table, static_cast<int>(index))->type == LUA_TNIL) return lookups;
  return lookups + static_cast<uint64_t>(length);
}

Table& table_at(lua_State* lua, int index) {
  return *static_cast<Table*>(const_cast<void*>(lua_topointer(lua, index)));
}

}  // namespace

// Lua allocates the new nodes before it moves the keys. Keys that collide only in the new table make that
// move quadratic, so it is paid for in advance, and a failed allocation prevents it.
void charge_rehash(Meter& meter, size_t block_bytes) {
  const auto nodes = static_cast<uint32_t>(block_bytes / sizeof(Node));
  if (meter.written == nullptr || block_bytes % sizeof(Node) != 0 || !std::has_single_bit(nodes)) return;
  const Table& table = *meter.written;
  meter.budget.spend(slot_count(table) / kSlotsInStep);
  if (nodes <= kUnmeteredNodes) return;
  std::vector<uint32_t> chains(nodes);
  uint64_t steps = 0;
  for (const Node& node : std::span(table.nodes, table.node_count())) {
    if (nodes > kCachedNodes && !charge(kUncachedNodeSteps)) return;
    if (node.value.type != LUA_TNIL) steps += note_chain(meter, ++chains[first_node(node.key, nodes)]);
  }
  meter.budget.spend_uninterrupted(steps);
}

void set_read_only(lua_State* lua, int index, bool read_only) {
  uint8_t& marks = table_at(lua, index).marks;
  marks = static_cast<uint8_t>(read_only ? marks | kReadOnlyMark : marks & ~kReadOnlyMark);
}

void require_writable(lua_State* lua, int index) {
  if (lua_istable(lua, index)) refuse_if_read_only(lua, table_at(lua, index));
}

extern "C" {

const Value* metered_luaH_get(const Table* table, const Value* key) {
  charge_lookup(*table, *key);
  const Value* found = plain_luaH_get(table, key);
  charge_miss(*table, *found);
  return found;
}

const Value* metered_luaH_getnum(const Table* table, int key) {
  charge_lookup(*table, number_key(key));
  return plain_luaH_getnum(table, key);
}

const Value* metered_luaH_getstr(const Table* table, const layout::String* key) {
  charge_lookup(*table, string_key(key));
  return plain_luaH_getstr(table, key);
}

Value* metered_luaH_set(lua_State* lua, Table* table, const Value* key) {
  return slot_to_write(lua, *table, *key, [&] { return plain_luaH_set(lua, table, key); });
}

Value* metered_luaH_setnum(lua_State* lua, Table* table, int key) {
  return slot_to_write(lua, *table, number_key(key), [&] { return plain_luaH_setnum(lua, table, key); });
}

Value* metered_luaH_setstr(lua_State* lua, Table* table, const layout::String* key) {
  return slot_to_write(lua, *table, string_key(key), [&] { return plain_luaH_setstr(lua, table, key); });
}

// A length that lies inside the array is found by bisection.
int metered_luaH_getn(const Table* table) {
  const int length = plain_luaH_getn(table);
  if (length < table->array_size)
    charge(static_cast<uint64_t>(std::bit_width(static_cast<uint32_t>(table->array_size))) / kSlotsInStep);
  else if (current_meter != nullptr)
    charge(lookups_for_length(*table, length) *
           (2 + std::min<uint64_t>(current_meter->longest_chain, table->node_count())));
  return length;
}

// A table keeps its slots when its entries are removed, and a traversal has to pass them.
int metered_luaH_next(lua_State* lua, const Table* table, Value* key) {
  const Value previous = *key;
  const int found = plain_luaH_next(lua, table, key);
  if (slot_count(*table) <= kUnmeteredSlots) return found;
  const uint64_t end = found != 0 ? slots_up_to(*table, *key) : slot_count(*table);
  charge(kHashSteps + (end - slots_up_to(*table, previous)) / kSlotsInStep);
  return found;
}

}  // extern "C"

}  // namespace atolldb::script
