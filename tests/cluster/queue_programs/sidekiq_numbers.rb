# Numbered Sidekiq jobs on the server at $PORT, each of which appends its number to the file $RAN.
# As a program, this queues the numbers that it reads from its input.
require "sidekiq"

$stdout.sync = true
Redis.silence_deprecations = true
Sidekiq.redis = {url: "redis://127.0.0.1:#{ENV["PORT"]}/2", network_timeout: 10}

class Note
  include Sidekiq::Worker
  def perform(number)
    File.write(ENV["RAN"], "#{number}\n", mode: "a")
  end
end

$stdin.each_line { |line| Note.set(queue: "q#{line.to_i % 4}").perform_async(line.to_i) } unless Sidekiq.server?
