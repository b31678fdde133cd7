package paxlock

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/redis/go-redis/v9"
)

var (
	// ErrNotAcquired means that the lock was still held when the wait ended.
	ErrNotAcquired = errors.New("paxlock: the lock did not become free in time")
	// ErrLost means that another process may hold the lock.
	ErrLost = errors.New("paxlock: the lock was lost")
	// ErrUnavailable means that no node replied, or that every certificate check failed.
	ErrUnavailable = errors.New("paxlock: no node could serve the request in time")

	errGone    = fmt.Errorf("%w: it was broken or has expired", ErrLost)
	errOverdue = fmt.Errorf("%w: the lease could not be renewed in time", ErrLost)

	nodeFailure    = regexp.MustCompile(`^(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF|LOADING|ERR max number) `)
	repeatable     = regexp.MustCompile(`^(STALE |QUOTA .* come back in \d+ ms$)`)
	badCertificate = regexp.MustCompile(`x509: |tls: .*certificate`)
)

func isNodeFailure(err error) bool {
	var fromServer redis.Error
	if errors.As(err, &fromServer) {
		return matches(nodeFailure, fromServer)
	}
	return err != nil && !errors.Is(err, redis.ErrClosed)
}

func matches(pattern *regexp.Regexp, err error) bool {
	return err != nil && pattern.MatchString(err.Error())
}
