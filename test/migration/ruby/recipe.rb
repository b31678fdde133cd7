# Runs the manual's initializer for Rails, which is in the file `recipe`.
require "fileutils"
require "rails"
require "connection_pool"
require "redis"

FileUtils.mkdir_p("config/initializers")
FileUtils.cp("recipe", "config/initializers/locks.rb")

class Shop < Rails::Application
  config.root = Dir.pwd
  config.eager_load = false
  config.cache_store = :redis_cache_store, { url: ENV.fetch("REDIS_URL"), read_timeout: 30 }
end
Shop.initialize!

UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end"

LOCKS.with do |redis|
  take = ->(owner) { redis.set("order:7", owner, nx: true, px: 600_000) }
  raise "not granted" unless take.call("first")
  Rails.cache.clear
  raise "two owners" if take.call("second")
  redis.eval(UNLOCK, keys: ["order:7"], argv: ["first"])
  raise "not released" unless take.call("second")
end
Rails.cache.write("page", "text")
