// The franz-go member of a consumer group. consumer_groups.py describes its arguments and events.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	clockMonotonic = 1
	exitUnreleased = 75
)

func emit(fields ...any) {
	// Package time does not expose the monotonic clock that the other members use.
	var now syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&now)), 0)
	fmt.Println(append([]any{now.Nano()}, fields...)...)
}

func report(err error) {
	var code *kerr.Error
	switch {
	case errors.Is(err, kerr.UnreleasedInstanceID):
		os.Exit(exitUnreleased)
	case errors.As(err, &code):
		emit("error", code.Message)
	default:
		log.Print(err)
		emit("error", fmt.Sprintf("%T", err))
	}
}

// noFallback exits if the client falls back to the classic protocol, which it does silently.
type noFallback struct{}

func (noFallback) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.JoinGroup.Int16() {
		log.Fatal("franz-go fell back to the classic protocol")
	}
}

type partition struct {
	topic string
	index int32
}

type member struct {
	sync.Mutex
	last map[partition]*kgo.Record
}

func (m *member) commit(client *kgo.Client) {
	var records []*kgo.Record
	for _, record := range m.last {
		records = append(records, record)
	}
	if len(records) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	emit("committing")
	if err := client.CommitRecords(ctx, records...); err != nil {
		report(err)
	} else {
		emit("committed")
	}
}

func (m *member) changed(kind string) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, client *kgo.Client, topics map[string][]int32) {
		m.Lock()
		defer m.Unlock()
		if kind == "revoked" && len(topics) > 0 {
			m.commit(client)
		}
		for topic, indexes := range topics {
			for _, index := range indexes {
				delete(m.last, partition{topic, index})
				emit(kind, topic, index)
			}
		}
	}
}

func (m *member) process(client *kgo.Client, fetches kgo.Fetches) {
	m.Lock()
	defer m.Unlock()
	fetches.EachError(func(_ string, _ int32, err error) {
		if !errors.Is(err, context.Canceled) {
			report(err)
		}
	})
	fetches.EachRecord(func(record *kgo.Record) {
		emit("read", record.Topic, record.Partition, record.Offset, string(record.Key))
		m.last[partition{record.Topic, record.Partition}] = record
	})
	m.commit(client)
}

func main() {
	bootstrap, group, protocol, subscription, instance := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]
	m := member{last: map[partition]*kgo.Record{}}
	options := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(bootstrap, ",")...), kgo.ClientID("franz"), kgo.ConsumerGroup(group),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.HeartbeatInterval(500 * time.Millisecond),
		kgo.FetchMaxWait(500 * time.Millisecond), kgo.MetadataMinAge(time.Second), kgo.MetadataMaxAge(5 * time.Second),
		kgo.OnPartitionsAssigned(m.changed("assigned")), kgo.OnPartitionsRevoked(m.changed("revoked")),
		kgo.OnPartitionsLost(m.changed("lost")),
	}
	if protocol == "consumer" {
		options = append(options, kgo.ServerSideBalancer(), kgo.WithHooks(noFallback{}))
	} else {
		options = append(options, kgo.Balancers(kgo.RangeBalancer()))
	}
	if strings.HasPrefix(subscription, "^") {
		// Unlike the broker, franz-go accepts a match of part of the name.
		options = append(options, kgo.ConsumeRegex(), kgo.ConsumeTopics(subscription+"$"))
	} else {
		options = append(options, kgo.ConsumeTopics(subscription))
	}
	if instance != "-" {
		options = append(options, kgo.InstanceID(instance))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	for ctx.Err() == nil {
		m.process(client, client.PollFetches(ctx))
		client.AllowRebalance()
	}
	client.Close()
}
