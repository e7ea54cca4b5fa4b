# Sidekiq with a worker process: jobs, a delay, a retry and a dead job.
# Run as `ruby use_sidekiq.rb URL OTHER_URL`. The worker uses the second, and loads this file too.

require "sidekiq"
require "sidekiq/api"

Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.2

class Note
  include Sidekiq::Worker
  sidekiq_options retry: 1
  sidekiq_retry_in { 3600 }

  def perform(name, failures)
    attempt = Sidekiq.redis { |redis| redis.hincrby("attempts", name, 1) }
    raise "on purpose" if attempt <= failures

    Sidekiq.redis { |redis| redis.rpush("notes", name) }
  end
end

def wait_until(what)
  deadline = Time.now + 120
  until yield
    raise "waited in vain until #{what}" if Time.now > deadline

    sleep 0.05
  end
end

def expect(found, expected)
  raise "expected #{expected}, found #{found}" unless found == expected
end

unless Sidekiq.server?
  Sidekiq.redis = { url: ARGV[0] }
  Note.perform_async("plain", 0)
  Note.perform_in(2, "delayed", 0)
  Note.perform_async("flaky", 1)
  Note.set(retry: 0).perform_async("dead", 9)
  expect([Sidekiq::Queue.new.size, Sidekiq::ScheduledSet.new.size], [3, 1])

  worker = spawn({ "REDIS_URL" => ARGV[1] }, "sidekiq", "-c", "2", "-r", File.expand_path(__FILE__))
  begin
    retries = Sidekiq::RetrySet.new
    wait_until("a job is to be retried") { retries.size == 1 }
    # This is the button "Retry now" of its web page.
    retries.retry_all
    notes = -> { Sidekiq.redis { |redis| redis.lrange("notes", 0, -1) } }
    wait_until("the jobs are done") { notes.call.size >= 3 && Sidekiq::DeadSet.new.size == 1 }
    expect(notes.call.sort, %w[delayed flaky plain])
    expect(Sidekiq::DeadSet.new.map(&:args), [["dead", 9]])
    wait_until("the worker is listed") { Sidekiq::ProcessSet.new.size == 1 }
  ensure
    Process.kill("KILL", worker)
    Process.wait(worker)
  end
end
