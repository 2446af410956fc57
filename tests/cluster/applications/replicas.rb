# Increments a key at the primary, and prints its value at a replica. The arguments are the Sentinel ports.
require "redis"

options = {url: "redis://shop", password: ENV["APP_PASSWORD"], sentinels: ARGV.map { |port| {host: "127.0.0.1", port: port.to_i} }}
Redis.new(role: :master, **options).incr("runs")
puts Redis.new(role: :slave, **options).get("runs")
