// Load generator for etcd with its official client. It uses the keys, values and JSON fields of `holdfast bench`.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sort"
	"time"

	"go.etcd.io/etcd/clientv3"
)

var (
	server  = flag.String("server", "", "host:port")
	op      = flag.String("op", "put", "put, get, or fill, which writes every key once")
	clients = flag.Int("clients", 1, "requests in flight; they share one connection, as gRPC clients do")
	keys    = flag.Int("keys", 100000, "number of keys")
	seconds = flag.Float64("seconds", 5, "duration of put and get")
)

// run is one client. It returns the latency of each request in milliseconds.
func run(kv clientv3.KV, number int, end time.Time) (latencies []float64) {
	random := rand.New(rand.NewSource(end.UnixNano() + int64(number)))
	value := make([]byte, 100)
	for next := number; ; next += *clients {
		key, began := next, time.Now()
		if *op != "fill" {
			key = random.Intn(*keys)
		}
		if key >= *keys || *op != "fill" && began.After(end) {
			return latencies
		}
		var err error
		if name := fmt.Sprintf("key:%012d", key); *op == "get" {
			_, err = kv.Get(context.Background(), name)
		} else {
			random.Read(value)
			_, err = kv.Put(context.Background(), name, string(value))
		}
		if err != nil {
			log.Fatal(err)
		}
		latencies = append(latencies, time.Since(began).Seconds()*1000)
	}
}

func main() {
	flag.Parse()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{*server}})
	if err != nil {
		log.Fatal(err)
	}
	began, results := time.Now(), make(chan []float64)
	end := began.Add(time.Duration(*seconds * float64(time.Second)))
	for i := 0; i < *clients; i++ {
		go func(number int) { results <- run(client, number, end) }(i)
	}
	var all []float64
	for i := 0; i < *clients; i++ {
		all = append(all, <-results...)
	}
	rate := float64(len(all)) / time.Since(began).Seconds()
	sort.Float64s(all)
	figures := map[string]float64{"per_s": rate, "p50_ms": all[len(all)/2], "p99_ms": all[len(all)*99/100]}
	if err := json.NewEncoder(os.Stdout).Encode(figures); err != nil {
		log.Fatal(err)
	}
}
