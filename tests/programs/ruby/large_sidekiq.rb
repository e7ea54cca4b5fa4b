# Sidekiq deletes one job of many that are scheduled for one moment, and one deep in a queue.

require "sidekiq"
require "sidekiq/api"

Redis.silence_deprecations = true
Sidekiq.redis = { url: ARGV[0], network_timeout: 120 }
count = (100_000 * Float(ENV.fetch("CHAINRING_SIZE", 1))).round

def push(count, options)
  (1..count).each_slice(1000).flat_map do |numbers|
    Sidekiq::Client.push_bulk({ "class" => "Note", "args" => numbers.zip }.merge(options))
  end
end

moment = Time.now.to_i + 86_400
scheduled = Sidekiq::ScheduledSet.new
scheduled.delete_by_jid(moment, push(count, "at" => moment)[count / 2])
raise "the scheduled job is still there" unless scheduled.size == count - 1

queue = Sidekiq::Queue.new
queue.find_job(push(count, {})[count * 3 / 5]).delete
raise "the queued job is still there" unless queue.size == count - 1
