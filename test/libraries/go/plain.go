package main

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/redis/go-redis/v9"
)

// pause is how long a client waits before it asks for a taken lock again.
const pause = 50 * time.Millisecond

var (
	extendScript = redis.NewScript(`
		if redis.call("GET", KEYS[1]) ~= ARGV[1] then return 0 end
		return redis.call("PEXPIRE", KEYS[1], ARGV[2])`)
	releaseScript = redis.NewScript(`
		if redis.call("GET", KEYS[1]) ~= ARGV[1] then return 0 end
		return redis.call("DEL", KEYS[1])`)
)

// openPlain is the lock that teams write themselves: SET NX, and scripts that compare the owner.
func openPlain(place Place, lease Lease) *Library {
	client := place.connect()
	take := func(ctx context.Context, name string, waits bool) (*Lock, error) {
		owner := rand.Text()
		for {
			taken, err := client.SetNX(ctx, name, owner, lease.length).Result()
			if err != nil {
				return nil, err
			}
			if taken {
				break
			}
			if !waits {
				return nil, errTaken
			}
			time.Sleep(pause)
		}
		run := func(ctx context.Context, script *redis.Script) error {
			milliseconds := lease.length.Milliseconds()
			done, err := script.Run(ctx, client, []string{name}, owner, milliseconds).Bool()
			if err == nil && !done {
				return errLost
			}
			return err
		}
		return &Lock{
			extend:  func(ctx context.Context) error { return run(ctx, extendScript) },
			release: func(ctx context.Context) error { return run(ctx, releaseScript) },
		}, nil
	}
	return &Library{take, func() { client.Close() }}
}
