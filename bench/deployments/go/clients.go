package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/redis/rueidis"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const (
	lease        = 30 * time.Second
	owner        = "0123456789abcdef0123456789abcdef"
	unlockScript = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`
)

// Requests have no deadline, which would cost each of them a timer.
var ctx = context.Background()

// A locker acquires a free lock over one connection. It is safe for concurrent use with distinct keys.
// The unlock function is valid only without an error.
type locker func(key string) (unlock func() error, err error)

func connect(system, address string, queued bool) (locker, error) {
	switch system {
	case "paxlock":
		return connectPaxlock(address, queued)
	case "etcd":
		return connectEtcd(address, queued)
	case "zookeeper":
		return connectZookeeper(address, queued)
	}
	return nil, fmt.Errorf("unknown system %q", system)
}

func connectPaxlock(address string, queued bool) (locker, error) {
	client, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress:       []string{address},
		ForceSingleClient: true,
		PipelineMultiplex: -1, // One connection, as the other clients have.
		AlwaysPipelining:  true,
		DisableCache:      true,
		DisableRetry:      true,
	})
	if err != nil {
		return nil, err
	}
	released := func(reply rueidis.RedisResult) error {
		count, err := reply.AsInt64()
		if err == nil && count != 1 {
			return errors.New("the lock was not held")
		}
		return err
	}
	if queued {
		leaseMs := strconv.FormatInt(lease.Milliseconds(), 10)
		call := func(words ...string) rueidis.RedisResult {
			return client.Do(ctx, client.B().Arbitrary(words...).Build())
		}
		return func(key string) (func() error, error) {
			unlock := func() error { return released(call("LOCK.RELEASE", key, owner)) }
			return unlock, call("LOCK.ACQUIRE", key, owner, leaseMs).Error()
		}, nil
	}
	script := rueidis.NewLuaScript(unlockScript)
	return func(key string) (func() error, error) {
		unlock := func() error { return released(script.Exec(ctx, client, []string{key}, []string{owner})) }
		// rueidis reports the null reply for a held lock as an error.
		return unlock, client.Do(ctx, client.B().Set().Key(key).Value(owner).Nx().Px(lease).Build()).Error()
	}, nil
}

func connectEtcd(address string, queued bool) (locker, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(int(lease.Seconds())))
	if err != nil {
		return nil, err
	}
	if queued {
		return func(key string) (func() error, error) {
			mutex := concurrency.NewMutex(session, key)
			return func() error { return mutex.Unlock(ctx) }, mutex.Lock(ctx)
		}, nil
	}
	commit := func(condition clientv3.Cmp, write clientv3.Op) error {
		reply, err := client.Txn(ctx).If(condition).Then(write).Commit()
		if err == nil && !reply.Succeeded {
			return errors.New("the transaction's condition failed")
		}
		return err
	}
	return func(key string) (func() error, error) {
		unlock := func() error {
			return commit(clientv3.Compare(clientv3.Value(key), "=", owner), clientv3.OpDelete(key))
		}
		isFree := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
		return unlock, commit(isFree, clientv3.OpPut(key, owner, clientv3.WithLease(session.Lease())))
	}, nil
}

func connectZookeeper(address string, queued bool) (locker, error) {
	client, _, err := zk.Connect([]string{address}, lease, zk.WithLogInfo(false))
	if err != nil {
		return nil, err
	}
	acl := zk.WorldACL(zk.PermAll)
	if queued {
		return func(key string) (func() error, error) {
			lock := zk.NewLock(client, "/"+key, acl)
			return lock.Unlock, lock.Lock()
		}, nil
	}
	return func(key string) (func() error, error) {
		path, err := client.Create("/"+key, []byte(owner), zk.FlagEphemeral, acl)
		return func() error { return client.Delete(path, 0) }, err
	}, nil
}
