package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

var (
	errTaken = errors.New("another has the lock")
	errLost  = errors.New("the lock is not held any more")
)

// Library is one instance of a lock library with its own client, like one application process.
type Library struct {
	// take returns a lock or errTaken. If waits is set, it fails only when the library gives up.
	take  func(ctx context.Context, name string, waits bool) (*Lock, error)
	close func()
}

// Lock is held until it is released or its lease has passed; then both functions return errLost.
type Lock struct {
	// extend restarts the lease.
	extend  func(context.Context) error
	release func(context.Context) error
	// lost is closed when the library detects that the lock is lost. It is nil if the library does not check.
	lost <-chan struct{}
}

// Lease is how long a lock is held unless it is extended.
type Lease struct {
	length time.Duration
	// abandoned disables the library's automatic lease extension.
	abandoned bool
}

func open(library string, place Place, lease Lease) (*Library, error) {
	switch library {
	case "go-redis":
		return openPlain(place, lease), nil
	case "redislock":
		return openRedislock(place, lease), nil
	case "redsync":
		return openRedsync(place, lease), nil
	case "rueidislock":
		return openRueidislock(place, lease)
	}
	return nil, fmt.Errorf("no library is called %s", library)
}

// inOurWords translates a library's error into errTaken or errLost.
func inOurWords(err, theirs, ours error) error {
	if errors.Is(err, theirs) {
		return ours
	}
	return err
}
