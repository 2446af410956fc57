# Rails' cache, with a writer on the first port and a reader on the second.
require "logger"
require "json"
require "active_support"
require "active_support/core_ext"

database, namespace, *ports = ARGV
# Rails treats errors as cache misses, unless the handler raises them.
options = { read_timeout: 60, write_timeout: 60, error_handler: ->(exception:, **) { raise exception } }
open = ->(port, **more) { ActiveSupport::Cache.lookup_store(:redis_cache_store, url: "redis://127.0.0.1:#{port}/#{database}", **options, **more) }
writer, reader = ports.map { |port| open.(port, namespace: namespace) }
plain = open.(ports.first)

def report(what, *results) = puts("#{what} #{JSON.generate(results)}")

report "fetched", writer.fetch("a", expires_in: 600) { 1 }, reader.fetch("a") { 2 }, reader.write("a", 3, unless_exist: true)
report "many", writer.fetch_multi("a", "b", &:upcase).values, reader.read_multi("a", "b", "c").values, writer.delete_multi(%w[a b c])
report "counted", writer.increment("n", 5, expires_in: 600), reader.decrement("n"), reader.read("n", raw: true)
large = Random.new(1).bytes(500_000)
writer.write("k" * 2000, large, version: 1)
report "large", reader.read("k" * 2000, version: 1) == large, reader.read("k" * 2000, version: 2)
writer.write("brief", 1, expires_in: 0.1, raw: true)
sleep 0.02 while reader.read("brief", raw: true)

keys = (0...3000).map { |n| "#{n < 2500 ? 'views' : 'users'}/#{n}" }
writer.write_multi(keys.index_with(1))
report "written", reader.read_multi(*keys).size
writer.delete_matched("views/*")
report "matched", reader.read_multi(*keys).size
plain.write("outside", 1)
writer.clear
report "cleared", reader.read_multi(*keys).size, plain.read("outside")
plain.clear
report "flushed", plain.read("outside")
