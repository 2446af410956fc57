# Sidekiq. `sidekiq_jobs.rb PORT WORKER_PORT` starts a worker on the second port, and sends it jobs through the first.
require "sidekiq"
require "sidekiq/api"

Redis.silence_deprecations = true
Sidekiq.redis = {url: "redis://127.0.0.1:#{ENV["WORKER_PORT"] || ARGV[0]}/3", network_timeout: 60}
Sidekiq.options[:poll_interval_average] = 0.2

class Report
  include Sidekiq::Worker
  def perform(name)
    Sidekiq.redis { |redis| redis.rpush("ran", name) }
  end
end

class Fails
  include Sidekiq::Worker
  def perform
    raise "on purpose"
  end
end

def wait_until(what)
  1200.times do
    return if yield
    sleep 0.1
  end
  abort "waited in vain until #{what}"
end

unless Sidekiq.server?
  3.times { |n| Report.perform_async("job #{n}") }
  Report.set(queue: "urgent").perform_async("urgent")
  Report.perform_in(0.5, "scheduled")
  Report.perform_in(86_400, "tomorrow")
  Fails.set(retry: 0).perform_async
  puts "queued #{Sidekiq::Queue.new.size} #{Sidekiq::Queue.new("urgent").map(&:args).flatten}"
  worker = spawn({"WORKER_PORT" => ARGV[1]}, "sidekiq", "-r", File.expand_path(__FILE__), "-c", "1",
    "-q", "urgent", "-q", "default", out: :err)
  begin
    wait_until("five jobs have run") { Sidekiq.redis { |redis| redis.llen("ran") } == 5 }
    wait_until("the worker has reported") { Sidekiq::ProcessSet.new.size == 1 }
    puts "ran #{Sidekiq.redis { |redis| redis.lrange("ran", 0, -1) }}"
    puts "scheduled #{Sidekiq::ScheduledSet.new.map(&:args).flatten}"
    puts "dead #{Sidekiq::DeadSet.new.map { |job| job["error_message"] }}"
  ensure
    Process.kill("TERM", worker)
    puts "worker's exit status #{Process.wait2(worker).last.exitstatus}"
  end
  stats = Sidekiq::Stats.new
  puts "processed #{stats.processed}, failed #{stats.failed}, queued #{stats.enqueued}"
end
