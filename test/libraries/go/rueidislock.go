package main

import (
	"context"
	"os"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

// openRueidislock uses client-side caching to wait for locks and detect their loss. It extends leases automatically.
func openRueidislock(place Place, lease Lease) (*Library, error) {
	options := rueidislock.LockerOption{
		ClientOption: rueidis.ClientOption{InitAddress: place.addresses[:1]},
		KeyValidity:  lease.length,
		// The reply timeout.
		TryNextAfter: time.Second,
	}
	if url := os.Getenv("REDIS_URL"); url != "" {
		options.ClientOption = rueidis.MustParseURL(url)
	}
	if lease.abandoned {
		options.ExtendInterval = time.Hour
	}
	locker, err := rueidislock.NewLocker(options)
	if err != nil {
		return nil, err
	}
	take := func(ctx context.Context, name string, waits bool) (*Lock, error) {
		take := locker.TryWithContext
		if waits {
			take = locker.WithContext
		}
		held, release, err := take(ctx, name)
		if err != nil {
			return nil, inOurWords(err, rueidislock.ErrNotLocked, errTaken)
		}
		whileHeld := func(do func()) func(context.Context) error {
			return func(context.Context) error {
				if held.Err() != nil {
					return errLost
				}
				do()
				return nil
			}
		}
		return &Lock{extend: whileHeld(func() {}), release: whileHeld(release), lost: held.Done()}, nil
	}
	return &Library{take, locker.Close}, nil
}
