package paxlock

import (
	"context"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

// An attempt stays open for this long after it was replaced.
const stepTime = 20 * time.Second

// pool has one go-redis client per connection, because go-redis cannot close selected connections of its own pool.
type pool struct {
	options *redis.Options
	idle    chan *redis.Client
}

// take returns an idle connection, or nil.
func (p *pool) take() (connection *redis.Client) {
	select {
	case connection = <-p.idle:
	default:
	}
	return connection
}

func (p *pool) put(connection *redis.Client) {
	select {
	case p.idle <- connection:
	default:
		connection.Close()
	}
}

func (p *pool) clear() {
	for connection := p.take(); connection != nil; connection = p.take() {
		connection.Close()
	}
}

// call sends the commands as one pipeline, and returns their replies or the first error, which may be redis.Nil.
// It gives up stepTime after ctx is done.
func (c *Client) call(ctx context.Context, node *pool, commands ...[]any) ([]any, error) {
	if c.open.Err() != nil {
		return nil, redis.ErrClosed
	}
	connection := node.take()
	if connection == nil {
		connection = redis.NewClient(node.options)
	}
	running, abort := context.WithCancel(c.open)
	defer abort()
	defer context.AfterFunc(ctx, func() { sleep(running, stepTime); abort() })()
	keepOpen := context.AfterFunc(running, func() { connection.Close() })
	pipeline := connection.Pipeline()
	for _, command := range commands {
		pipeline.Do(running, command...)
	}
	results, err := pipeline.Exec(running)
	if c.open.Err() != nil {
		return nil, redis.ErrClosed
	}
	if running.Err() != nil {
		return nil, os.ErrDeadlineExceeded
	}
	if !isNodeFailure(err) && keepOpen() {
		if node.put(connection); c.open.Err() != nil {
			node.clear()
		}
	}
	values := make([]any, len(results))
	for index, result := range results {
		values[index] = result.(*redis.Cmd).Val()
	}
	return values, err
}
