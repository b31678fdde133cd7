package main

import (
	"context"
	"errors"
	"os"
	"syscall"

	"github.com/redis/go-redis/v9"
)

// Place holds the server addresses and the connection mode.
type Place struct {
	mode      string
	addresses []string
}

// connect returns a go-redis client configured for the mode.
func (place Place) connect() redis.UniversalClient {
	if url := os.Getenv("REDIS_URL"); url != "" {
		options, err := redis.ParseURL(url)
		if err != nil {
			panic(err)
		}
		return redis.NewClient(options)
	}
	options := &redis.UniversalOptions{Addrs: place.addresses}
	switch place.mode {
	case "Sentinel":
		options.MasterName = "mymaster"
	case "cluster":
		options.IsClusterMode = true
	default:
		options.Addrs = place.addresses[:1]
	}
	return redis.NewUniversalClient(options)
}

// servers returns one Place per independent server in Redlock mode, and a single Place otherwise.
func (place Place) servers() []Place {
	if place.mode != "Redlock" {
		return []Place{place}
	}
	servers := make([]Place, len(place.addresses))
	for i := range place.addresses {
		servers[i] = Place{"one address", place.addresses[i : i+1]}
	}
	return servers
}

// disconnect closes all client connections on the running servers.
func (place Place) disconnect(ctx context.Context) error {
	kill := func(ctx context.Context, client *redis.Client) error {
		return client.ClientKillByFilter(ctx, "TYPE", "normal").Err()
	}
	for _, server := range place.servers() {
		client := server.connect()
		defer client.Close()
		var err error
		switch client := client.(type) {
		case *redis.ClusterClient:
			err = client.ForEachMaster(ctx, kill)
		case *redis.Client:
			err = kill(ctx, client)
		}
		if err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
	}
	return nil
}
