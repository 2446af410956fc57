# Makes the calls that library_errors.py describes, with redis-rb: calls.rb LIBRARY PORT

require "json"
require "redis"

def call(client, name, *words)
  return client.public_send(name, *words) unless name == "pipeline"
  client.pipelined { |pipeline| words.each { |one| call(pipeline, *one) } }
end

client = Redis.new(port: ARGV[1].to_i, timeout: 60)
JSON.parse($stdin.read).each do |one|
  puts call(client, *one).to_s
rescue Redis::BaseError => e
  puts "raised #{e.message}"
end
