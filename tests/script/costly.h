#pragma once
// Scripts that would run for minutes or take gigabytes, each in a way of its own.

namespace atolldb::testing {

// Steps alone end these.
inline constexpr const char* kEndlessScripts[] = {
    "while true do end",
    "while true do pcall(function() while true do end end) end",
    "local function f() while true do pcall(f) end end f()",
    "while true do xpcall(function() while true do end end, function() while true do end end) end",
    "while true do pcall(error, 'x') end",
    "local function f() return 1 + f() end return f()",
    "local function f() return f() end return f()",
    "while true do redis.pcall('nothing') end",
    "while true do redis.call('ping') end",
    "while true do redis.call('get', KEYS[1]) end",
    "while true do redis.call('incr', KEYS[1]) end",
    "while true do redis.call('set', KEYS[1], 'v', 'ex', 10) end",
    "for i = 1, 1e9 do redis.call('hset', KEYS[1], i, i) end",
    "for i = 1, 1e9 do redis.call('sadd', KEYS[1], i) redis.call('smembers', KEYS[1]) end",
    "while true do redis.call('set', KEYS[1], ('x'):rep(1e4)) end",
    "redis.call('setrange', KEYS[1], 16e6, 'x')",
    "redis.call('sadd', KEYS[1], 'x') return redis.call('srandmember', KEYS[1], -1e6)",
    "redis.call('sadd', KEYS[1], ('x'):rep(9e3)) return #redis.call('srandmember', KEYS[1], -900)",
    "local s, c = ('x'):rep(4e3), redis.call c('sadd', 'k', s .. s) c('sscan', 'k', 0, 'match', '*' .. s)",
    "return ('a'):rep(400):find('.-.-.-.-b')",
    "return ('a'):rep(30):match(('a?'):rep(30) .. ('a'):rep(30) .. 'b')",
    "return ('('):rep(2e4):gsub('%b()', '')",
    "return ('a'):rep(1e3):gsub('.', ('b'):rep(1e4))",
    "for _ in ('a'):rep(3e3):gmatch('[%w%s]*b') do end",
    "return ('x'):rep(2^30)",
    "return (''):rep(2^31 - 1)",
    "local s = 'x' while true do s = s .. s end",
    "local s = ('x'):rep(1e4) while true do s:upper() end",
    "local s = ('x'):rep(7e3) while true do s:byte(1, -1) end",
    "while true do string.format('%99.99f', 1e308) end",
    "local t = {} for i = 1, 1e9 do t[i] = i end",
    "local t while true do t = {t} end",
    "table.insert({}, -2^31 + 1, 'x')",
    "return unpack({}, -2^31, 2^31 - 1)",
    "local t = {} for i = 1, 3e3 do t[i] = -i end while true do table.sort(t) end",
    "local t = {} for i = 1, 3e3 do t[i] = '' end while true do table.concat(t) end",
    "local t = {} for i = 1, 3e3 do t[i] = i end while true do table.insert(t, 1, table.remove(t, 1)) end",
    "local t = {} t[1], t[2] = t, t return t",
    "local t = {} t.map = {t, t} return t",
    "local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)",
    "local t = {} for i = 1, 9 do t[i] = t end return cmsgpack.pack(t)",
    "local s = '[' .. ('1.5,'):rep(2e3) .. '1]' while true do cjson.decode(s) end",
    "local s = ('\\145'):rep(5e3) .. '\\1' while true do cmsgpack.unpack(s) end",
    "local s = ('x'):rep(1e4) while true do redis.sha1hex(s) end",
    "local s = ('x'):rep(1e4) local t = {} for i = 1, 1e3 do t[i] = s end return t",
    "while true do loadstring('return ' .. ('1+'):rep(1e3) .. '1') end",
};

// Single instructions of these take long, which only a clock can tell.
inline constexpr const char* kSlowScripts[] = {
    "local a = ('x'):rep(5e4) local b = a .. 'y' while a < b do end",
    "local s = ('1'):rep(5e4) while s + 1 do end",
    "for i = 1, 1e9 do local s = 1e300 .. '' end",
    "local t = {} for i = 1, 4e3 do t[i] = i end for i = 1, 4e3 do t[i] = nil end while true do next(t) end",
    "local function f(...) while true do select('#', ...) end end f(('x'):rep(7e3):byte(1, -1))",
    "loadstring('local a return ' .. ('a or '):rep(4e3) .. 'a') while true do end",
};

}  // namespace atolldb::testing
