// The franz-go clients of `benches/run groups`.
//
//	load settle BOOTSTRAP TOPIC GROUP MEMBERS PARTITIONS   joins a consumer group until its assignment is balanced
//	load share  BOOTSTRAP TOPIC GROUP MEMBERS RECORDS      reads and accepts the records in a share group
//	load fill   BOOTSTRAP TOPIC PREFIX GROUPS PARTITIONS   creates consumer groups with one member and its offsets
//
// Each prints "started" and "finished" around the part that is measured.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	timeout         = 3 * time.Minute
	fillConnections = 64
)

var (
	ctx                     = context.Background()
	bootstrap, topic, group string
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(bootstrap))...))
}

func inParallel(count int, work func(int)) {
	var running sync.WaitGroup
	for index := range count {
		running.Go(func() { work(index) })
	}
	running.Wait()
}

func settle(members, partitions int) {
	var lock sync.Mutex
	owned, owners := make([]int, members), make([]int, partitions)
	settled, done := context.WithCancel(ctx)
	changed := func(member, change int) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
			lock.Lock()
			defer lock.Unlock()
			for _, partition := range topics[topic] {
				owned[member] += change
				if owners[partition] += change; owners[partition] > 1 {
					log.Fatalf("partition %d has two owners", partition)
				}
			}
			for _, count := range owned {
				if count != partitions/members {
					return
				}
			}
			done()
		}
	}
	fmt.Println("started")
	clients := make([]*kgo.Client, members)
	for member := range clients {
		clients[member] = connect(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.ServerSideBalancer(),
			kgo.DisableAutoCommit(), kgo.OnPartitionsAssigned(changed(member, 1)),
			kgo.OnPartitionsRevoked(changed(member, -1)), kgo.OnPartitionsLost(changed(member, -1)))
		clients[member].PauseFetchTopics(topic)
	}
	<-settled.Done()
	fmt.Println("finished")
	describe := kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}
	if found := must(describe.RequestWith(ctx, clients[0])).Groups[0]; len(found.Members) != members {
		log.Fatalf("%s is not a consumer group of %d members: error code %d", group, members, found.ErrorCode)
	}
	inParallel(members, func(member int) { clients[member].Close() })
}

func share(members, records int) {
	var first sync.Once
	var received atomic.Int64
	reading, done := context.WithCancel(ctx)
	clients := make([]*kgo.Client, members)
	inParallel(members, func(member int) {
		client := connect(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond),
			kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { check(results.Error()) }))
		clients[member] = client
		for reading.Err() == nil {
			fetches := client.PollFetches(reading)
			if reading.Err() == nil {
				check(fetches.Err())
			}
			fetches.EachRecord(func(record *kgo.Record) {
				first.Do(func() { fmt.Println("started") })
				if record.DeliveryCount() != 1 {
					log.Fatalf("offset %d was delivered %d times", record.Offset, record.DeliveryCount())
				}
				record.Ack(kgo.AckAccept)
			})
			if received.Add(int64(fetches.NumRecords())) >= int64(records) {
				done()
			}
		}
		check(client.FlushAcks(ctx))
	})
	fmt.Println("finished")
	inParallel(members, func(member int) { clients[member].Close() })
}

// createGroup joins a new group, acknowledges the assignment, and commits an offset for each partition.
func createGroup(client *kgo.Client, name string, partitions int) {
	heartbeat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	heartbeat.Group, heartbeat.MemberID, heartbeat.RebalanceTimeoutMillis = name, "member-of-"+name, 300_000
	heartbeat.SubscribedTopicNames, heartbeat.Topics = []string{topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for isAcknowledged := false; !isAcknowledged; {
		response, err := heartbeat.RequestWith(ctx, client)
		if err == nil {
			err = kerr.ErrorForCode(response.ErrorCode)
		}
		if kerr.IsRetriable(err) {
			// The first group waits for __consumer_offsets to be created and loaded.
			time.Sleep(100 * time.Millisecond)
			continue
		}
		check(err)
		isAcknowledged = len(heartbeat.Topics) > 0
		heartbeat.MemberEpoch = response.MemberEpoch
		if response.Assignment != nil && len(response.Assignment.Topics) > 0 {
			assigned := response.Assignment.Topics[0]
			heartbeat.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: assigned.TopicID, Partitions: assigned.Partitions}}
		}
	}
	offsets := kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: heartbeat.Topics[0].TopicID}
	for index := range int32(partitions) {
		offsets.Partitions = append(offsets.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: index, LeaderEpoch: -1})
	}
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group, commit.MemberID, commit.Generation = name, heartbeat.MemberID, heartbeat.MemberEpoch
	commit.Topics = append(commit.Topics, offsets)
	for _, partition := range must(commit.RequestWith(ctx, client)).Topics[0].Partitions {
		check(kerr.ErrorForCode(partition.ErrorCode))
	}
}

func fill(groups, partitions int) {
	fmt.Println("started")
	inParallel(min(groups, fillConnections), func(first int) {
		client := connect()
		defer client.Close()
		for number := first; number < groups; number += fillConnections {
			createGroup(client, group+strconv.Itoa(number), partitions)
		}
	})
	fmt.Println("finished")
}

func main() {
	time.AfterFunc(timeout, func() { log.Fatalf("%s did not finish within %s", os.Args[1], timeout) })
	bootstrap, topic, group = os.Args[2], os.Args[3], os.Args[4]
	commands := map[string]func(int, int){"settle": settle, "share": share, "fill": fill}
	commands[os.Args[1]](must(strconv.Atoi(os.Args[5])), must(strconv.Atoi(os.Args[6])))
}
