package main

import (
	"context"

	"github.com/bsm/redislock"
)

func openRedislock(place Place, lease Lease) *Library {
	client := place.connect()
	locks := redislock.New(client)
	take := func(ctx context.Context, name string, waits bool) (*Lock, error) {
		options := &redislock.Options{}
		if waits {
			options.RetryStrategy = redislock.LimitRetry(redislock.LinearBackoff(pause), 100)
		}
		lock, err := locks.Obtain(ctx, name, lease.length, options)
		if err != nil {
			return nil, inOurWords(err, redislock.ErrNotObtained, errTaken)
		}
		return &Lock{
			extend: func(ctx context.Context) error {
				return inOurWords(lock.Refresh(ctx, lease.length, nil), redislock.ErrNotObtained, errLost)
			},
			release: func(ctx context.Context) error {
				return inOurWords(lock.Release(ctx), redislock.ErrLockNotHeld, errLost)
			},
		}, nil
	}
	return &Library{take, func() { client.Close() }}
}
