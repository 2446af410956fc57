# A Sidekiq server in Sentinel mode that queues its own jobs. applications.py describes the arguments. A request
# begins when its job is queued, and ends when the job has run.
require "openssl"
require "sidekiq/cli"

_, PREFIX, RATE, *ports = ARGV
$stdout.sync = true
Redis.silence_deprecations = true if defined?(Redis)
login = {username: ENV["APP_USER"], password: ENV["APP_PASSWORD"]}
sentinels = ports.map { |port| {host: "127.0.0.1", port: port.to_i, **login} }

def milliseconds = (Time.now.to_f * 1000).to_i

class Increment
  include Sidekiq::Worker
  def perform(number, began)
    Sidekiq.redis { |redis| redis.incr("#{PREFIX}:#{number}") }
    print "#{number} #{began} #{milliseconds} ok\n"
  end
end

def produce
  (0...100).cycle do |number|
    break Process.kill("TERM", Process.pid) if IO.select([$stdin], [], [], 1.0 / RATE.to_i)
    began = milliseconds
    Increment.perform_async(number, began)
  rescue => error
    print "#{number} #{began} #{milliseconds} #{error.class}\n"
  end
end

Sidekiq.configure_server do |config|
  config.logger = Sidekiq::Logger.new($stderr, level: :error)
  config.redis = {url: "rediss://db1/1", sentinels: sentinels, ssl_params: {ca_file: ENV["APP_CA"]}, **login}
  config.on(:startup) { Thread.new { produce } }
end
$LOADED_FEATURES << File.expand_path(__FILE__)
Sidekiq::CLI.instance.parse(["-r", File.expand_path(__FILE__), "-c", "2", "-e", "production"])
Sidekiq::CLI.instance.run
