# One Action Cable server broadcasts to the streams of another: ruby action_cable.rb PORT PORT

require "action_cable"
require "action_cable/subscription_adapter/redis"
require "active_support/all"
require "logger"

urls = ARGV.map { |port| "redis://127.0.0.1:#{port}" }
sender, receiver = urls.map do |url|
  config = ActionCable::Server::Configuration.new
  config.cable = { adapter: "redis", url: url }.with_indifferent_access
  config.logger = Logger.new(nil)
  ActionCable::Server::Base.new(config: config)
end

received = Queue.new
receiver.pubsub.subscribe("room", ->(message) { received << message }, -> { received << :subscribed })
abort "found no confirmation" unless received.pop == :subscribed
probe = Redis.new(url: urls.first)
sleep 0.02 until probe.pubsub(:numsub, "room").last == 1

200.times { |number| sender.broadcast("room", { number: number }) }
# Action Cable calls the streams from a pool of threads, in any order.
numbers = Array.new(200) { JSON.parse(received.pop)["number"] }
abort "found #{numbers}, expected 0 to 199" unless numbers.sort == (0...200).to_a
receiver.pubsub.shutdown
sleep 0.02 until probe.pubsub(:numsub, "room").last.zero?
