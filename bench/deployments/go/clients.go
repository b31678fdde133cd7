package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"os"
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

var (
	ownConnections = flag.Bool("own-connections", false, "give each worker a connection")
	recordingPath  = flag.String("replay", "", "file of Redisson's commands, which replace Paxlock's simple lock")
	inLua          = flag.Bool("lua", false, "change the replayed scripts, so that Paxlock runs them in Lua")
	caPath         = flag.String("ca", "", "CA certificate, if etcd uses TLS")
	user           = flag.String("user", "", "user of etcd")
	password       = flag.String("password", "", "password of that user")
)

// Requests have no deadline, which would cost each of them a timer.
var ctx = context.Background()

// A locker acquires a free lock from one server. It is safe for concurrent use with distinct keys.
// The unlock function is valid only without an error.
type locker func(key string) (unlock func() error, err error)

type requestKind int

const (
	simpleLock requestKind = iota
	queuedLock
	// A linearizable read of the key takes the place of the acquisition.
	read
)

func noUnlock() error { return nil }

func connect(system, address string, kind requestKind) (locker, error) {
	switch system {
	case "paxlock":
		return connectPaxlock(address, kind)
	case "etcd":
		return connectEtcd(address, kind)
	case "zookeeper":
		return connectZookeeper(address, kind)
	}
	return nil, fmt.Errorf("unknown system %q", system)
}

func call(client rueidis.Client, words ...string) rueidis.RedisResult {
	return client.Do(ctx, client.B().Arbitrary(words...).Build())
}

func released(reply rueidis.RedisResult) error {
	count, err := reply.AsInt64()
	if err == nil && count != 1 {
		return errors.New("the lock was not held")
	}
	return err
}

func dial(address string, isShared bool) (rueidis.Client, error) {
	return rueidis.NewClient(rueidis.ClientOption{
		InitAddress:       []string{address},
		ForceSingleClient: true,
		PipelineMultiplex: -1, // One connection, as the other clients have.
		AlwaysPipelining:  isShared,
		DisableCache:      true,
		DisableRetry:      true,
	})
}

func connectPaxlock(address string, kind requestKind) (locker, error) {
	if *recordingPath != "" && kind != read {
		return replay(address, *recordingPath)
	}
	client, err := dial(address, !*ownConnections)
	if err != nil {
		return nil, err
	}
	if kind == read {
		return func(key string) (func() error, error) {
			return noUnlock, client.Do(ctx, client.B().Exists().Key(key).Build()).Error()
		}, nil
	}
	if kind == queuedLock {
		leaseMs := strconv.FormatInt(lease.Milliseconds(), 10)
		return func(key string) (func() error, error) {
			unlock := func() error { return released(call(client, "LOCK.RELEASE", key, owner)) }
			return unlock, call(client, "LOCK.ACQUIRE", key, owner, leaseMs).Error()
		}, nil
	}
	script := rueidis.NewLuaScript(unlockScript)
	return func(key string) (func() error, error) {
		unlock := func() error { return released(script.Exec(ctx, client, []string{key}, []string{owner})) }
		// rueidis reports the null reply for a held lock as an error.
		return unlock, client.Do(ctx, client.B().Set().Key(key).Value(owner).Nx().Px(lease).Build()).Error()
	}, nil
}

func connectEtcd(address string, kind requestKind) (locker, error) {
	config := clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop(), Username: *user, Password: *password}
	if *caPath != "" {
		certificate, err := os.ReadFile(*caPath)
		if err != nil {
			return nil, err
		}
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(certificate)
	}
	client, err := clientv3.New(config)
	if err != nil {
		return nil, err
	}
	if kind == read {
		return func(key string) (func() error, error) {
			_, err := client.Get(ctx, key)
			return noUnlock, err
		}, nil
	}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(int(lease.Seconds())))
	if err != nil {
		return nil, err
	}
	if kind == queuedLock {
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

func connectZookeeper(address string, kind requestKind) (locker, error) {
	client, _, err := zk.Connect([]string{address}, lease, zk.WithLogInfo(false))
	if err != nil {
		return nil, err
	}
	if kind == read {
		return func(key string) (func() error, error) {
			// Without the sync, a server answers from its own state, which may be stale.
			if _, err := client.Sync("/"); err != nil {
				return nil, err
			}
			_, _, err := client.Exists("/" + key)
			return noUnlock, err
		}, nil
	}
	acl := zk.WorldACL(zk.PermAll)
	if kind == queuedLock {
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
