# The Sidekiq jobs of site_queues.py, which describes the environment. As a program, this runs the producers of a site.
require "sidekiq"

PRODUCERS = ENV["PRODUCERS"].to_i
Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::WARN
server = {url: "redis://127.0.0.1:#{ENV["PORT"]}/#{ENV["DATABASE"]}"}
Sidekiq.redis = Sidekiq.server? ? server : server.merge(size: PRODUCERS)

class Note
  include Sidekiq::Worker
  def perform(name)
    File.write(ENV["RAN"], "#{name}\n", mode: "a")
  end
end

unless Sidekiq.server?
  Thread.abort_on_exception = true
  now = -> { Process.clock_gettime(Process::CLOCK_MONOTONIC) }
  interval, began, stopped = ENV["INTERVAL"].to_f, now.call, false
  producers = Array.new(PRODUCERS) do |producer|
    Thread.new do
      (0..).each do |number|
        sleep([began + (number + producer.fdiv(PRODUCERS)) * interval - now.call, 0].max)
        break if stopped
        name = "#{ENV["SITE"]}-#{producer}-#{number}"
        Note.perform_async(name)
        File.write(ENV["SENT"], "#{name}\n", mode: "a")
      end
    end
  end
  $stdin.read
  stopped = true
  producers.each(&:join)
end
