# Runs redlock-rb workers for `npm run bench -- fairness`; see workers.ts.
require "json"
require "redis-client"
require "redlock"

WORKLOAD, WARM_UP = ARGV.map { |text| JSON.parse(text) }
HOLDER = Mutex.new

# redlock-rb hides a timeout if a later attempt succeeds.
module CountTimeouts
  def call(command, config)
    super
  rescue RedisClient::TimeoutError
    Thread.current[:timeouts] = Thread.current[:timeouts].to_i + 1
    raise
  end
end
RedisClient.register(CountTimeouts)

def now_ms
  Process.clock_gettime(Process::CLOCK_MONOTONIC, :float_millisecond)
end

def acquire(client, load)
  client.lock(load["key"], load["leaseMs"])
rescue Redlock::LockAcquisitionError => error
  raise unless error.errors.all?(RedisClient::ConnectionError)
end

def work(client, load, start_ms)
  result = { grantsMs: [], gaveUp: 0, slowestUnlockMs: 0 }
  while now_ms < start_ms + load["durationMs"]
    lock = acquire(client, load)
    next result[:gaveUp] += 1 unless lock
    raise "two workers hold the lock" unless HOLDER.try_lock

    result[:grantsMs] << now_ms - start_ms
    sleep(load["holdMs"] / 1000.0)
    HOLDER.unlock
    unlock_ms = now_ms
    client.unlock(lock)
    result[:slowestUnlockMs] = [result[:slowestUnlockMs], now_ms - unlock_ms].max
  end
  result.merge(timeouts: Thread.current[:timeouts].to_i)
end

def run(clients, load)
  start_ms = now_ms
  clients.map { |client| Thread.new { work(client, load, start_ms) } }.map(&:value)
end

urls = WORKLOAD["ports"].map { |port| "redis://127.0.0.1:#{port}" }
clients =
  case WORKLOAD["mode"]
  when "separate" then urls.map { |url| Redlock::Client.new([url]) }
  when "shared" then [Redlock::Client.new([urls[0]])] * urls.size
  else
    pool = RedisClient.config(url: urls[0]).new_pool
    urls.map { Redlock::Client.new([pool]) }
  end
run(clients, WARM_UP)
puts JSON.generate(run(clients, WORKLOAD))
