// Makes the calls of Doorman and of Cloud Foundry's storeadapter with etcd's Go client for the v2 API.
// The arguments are the client URLs of a cluster.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"go.etcd.io/etcd/client/v2"
)

var background = context.Background()

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect(holds bool, what string, found any) {
	if !holds {
		log.Panicf("%s: %+v", what, found)
	}
}

func failsWith(code int) func(*client.Response, error) {
	return func(_ *client.Response, err error) {
		refusal, ok := err.(client.Error)
		expect(ok && refusal.Code == code, fmt.Sprint("error ", code), err)
	}
}

// An election: the master creates and renews a key, and the others poll it before it exists.
func doorman(keys client.KeysAPI) {
	const lock, ttl = "/doorman/master", 2 * time.Second
	_, err := keys.Get(background, lock, &client.GetOptions{Quorum: true})
	failsWith(client.ErrorCodeKeyNotFound)(nil, err)
	watcher := keys.Watcher(lock, &client.WatcherOptions{AfterIndex: err.(client.Error).Index})
	actions := make(chan string, 8)
	go func() {
		for action := ""; action != "expire"; actions <- action {
			action = must(watcher.Next(background)).Action
		}
	}()
	acquire := &client.SetOptions{PrevExist: client.PrevNoExist, TTL: ttl}
	must(keys.Set(background, lock, "one", acquire))
	failsWith(client.ErrorCodeNodeExist)(keys.Set(background, lock, "two", acquire))
	var renewed time.Time
	for range 3 {
		time.Sleep(ttl / 2)
		renewed = time.Now()
		must(keys.Set(background, lock, "one", &client.SetOptions{PrevExist: client.PrevExist, PrevValue: "one", TTL: ttl}))
	}
	failsWith(client.ErrorCodeTestFailed)(keys.Set(background, lock, "two", &client.SetOptions{PrevValue: "two", TTL: ttl}))
	for _, wanted := range []string{"create", "compareAndSwap", "compareAndSwap", "compareAndSwap", "expire"} {
		action := <-actions
		expect(action == wanted, wanted, action)
	}
	expect(time.Since(renewed) >= ttl, "no early expiry", time.Since(renewed))
	must(keys.Set(background, lock, "two", acquire))
}

func storeadapter(keys client.KeysAPI) {
	first := must(keys.Set(background, "/cf/apps/a", "1", &client.SetOptions{TTL: time.Minute})).Node
	watcher := keys.Watcher("/cf", &client.WatcherOptions{AfterIndex: first.ModifiedIndex, Recursive: true})
	time.Sleep(2 * time.Second)
	tree := must(keys.Get(background, "/cf", &client.GetOptions{Recursive: true, Quorum: true})).Node
	leaf := tree.Nodes[0].Nodes[0]
	expect(leaf.Key == "/cf/apps/a" && leaf.TTL > 40 && leaf.TTL < 60, "the remaining TTL", leaf)
	failsWith(client.ErrorCodeTestFailed)(keys.Set(background, leaf.Key, "2", &client.SetOptions{PrevIndex: leaf.ModifiedIndex + 1}))
	leaf = must(keys.Set(background, leaf.Key, "2", &client.SetOptions{PrevIndex: leaf.ModifiedIndex})).Node
	must(keys.Delete(background, leaf.Key, &client.DeleteOptions{PrevIndex: leaf.ModifiedIndex}))
	failsWith(client.ErrorCodeNotFile)(keys.Set(background, "/cf/apps", "1", nil))
	must(keys.CreateInOrder(background, "/cf/apps", "3", nil))
	must(keys.Set(background, "/cf/apps", "", &client.SetOptions{Dir: true, PrevExist: client.PrevExist, TTL: time.Second}))
	for _, wanted := range []string{"compareAndSwap", "compareAndDelete", "create", "update", "expire"} {
		event := must(watcher.Next(background))
		expect(event.Action == wanted, wanted, event)
	}
	failsWith(client.ErrorCodeKeyNotFound)(keys.Get(background, "/cf/apps", &client.GetOptions{Quorum: true}))
	must(keys.Set(background, "/cf/deep/key", "1", nil))
	must(keys.Delete(background, "/cf", &client.DeleteOptions{Recursive: true}))
	for range 1010 {
		must(keys.Set(background, "/noise", "1", nil))
	}
	failsWith(client.ErrorCodeEventIndexCleared)(watcher.Next(background))
}

func users(config client.Config) {
	guest := must(client.New(config))
	config.Username, config.Password = "root", "secret"
	root := must(client.New(config))
	must(0, client.NewAuthUserAPI(guest).AddUser(background, "root", "secret"))
	must(0, client.NewAuthRoleAPI(guest).AddRole(background, "guest"))
	must(client.NewAuthRoleAPI(guest).GrantRoleKV(background, "guest", []string{"/*"}, client.ReadWritePermission))
	must(0, client.NewAuthAPI(guest).Enable(background))
	must(client.NewAuthRoleAPI(root).RevokeRoleKV(background, "guest", []string{"/*"}, client.WritePermission))
	failsWith(client.ErrorCodeUnauthorized)(client.NewKeysAPI(guest).Set(background, "/noise", "2", nil))
	must(client.NewKeysAPI(root).Set(background, "/noise", "2", nil))
	must(0, client.NewAuthAPI(root).Disable(background))
}

func main() {
	config := client.Config{Endpoints: os.Args[1:]}
	cluster := must(client.New(config))
	must(0, cluster.Sync(background))
	members, leader := must(client.NewMembersAPI(cluster).List(background)), must(client.NewMembersAPI(cluster).Leader(background))
	expect(len(members) == len(config.Endpoints) && leader.Name != "", "the members", members)
	doorman(client.NewKeysAPI(cluster))
	storeadapter(client.NewKeysAPI(cluster))
	users(config)
}
