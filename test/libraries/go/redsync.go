package main

import (
	"context"
	"errors"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
)

func openRedsync(place Place, lease Lease) *Library {
	var pools []redis.Pool
	var closes []func() error
	for _, server := range place.servers() {
		client := server.connect()
		pools = append(pools, goredis.NewPool(client))
		closes = append(closes, client.Close)
	}
	locks := redsync.New(pools...)
	take := func(ctx context.Context, name string, waits bool) (*Lock, error) {
		mutex := locks.NewMutex(name, redsync.WithExpiry(lease.length))
		lock := mutex.TryLockContext
		if waits {
			lock = mutex.LockContext
		}
		if err := lock(ctx); err != nil {
			return nil, ofServers(err, errTaken)
		}
		return &Lock{
			extend: func(ctx context.Context) error {
				_, err := mutex.ExtendContext(ctx)
				return ofServers(err, errLost)
			},
			release: func(ctx context.Context) error {
				_, err := mutex.UnlockContext(ctx)
				return ofServers(err, errLost)
			},
		}, nil
	}
	return &Library{take, func() {
		for _, close := range closes {
			close()
		}
	}}
}

// ofServers maps a failure to `refused` if every server replied. Otherwise it returns the servers' errors.
func ofServers(err, refused error) error {
	var unanswered *redsync.RedisError
	if err == nil || errors.As(err, &unanswered) {
		return err
	}
	return refused
}
