// Writes or reads flights with franz-go and its sr package. clients.py describes the arguments.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

const guidHeader = "__value_schema_id"

var (
	ctx     = context.Background()
	framing sr.ConfluentHeader
)

type route struct {
	Origin   string `json:"origin"`
	Dest     string `json:"dest"`
	Distance int    `json:"distance"`
}

type flight struct {
	Row          int64     `json:"row"`
	Year         int       `json:"year"`
	Month        int       `json:"month"`
	Day          int       `json:"day"`
	SchedDepTime int       `json:"sched_dep_time"`
	SchedArrTime int       `json:"sched_arr_time"`
	Flight       int       `json:"flight"`
	Hour         int       `json:"hour"`
	Minute       int       `json:"minute"`
	DepTime      *int      `json:"dep_time"`
	ArrTime      *int      `json:"arr_time"`
	DepDelay     *int      `json:"dep_delay"`
	ArrDelay     *int      `json:"arr_delay"`
	AirTime      *float64  `json:"air_time"`
	Carrier      string    `json:"carrier"`
	Tailnum      *string   `json:"tailnum"`
	Route        route     `json:"route"`
	TimeHour     time.Time `json:"time_hour"`
}

// codec converts between JSON and a payload.
type codec struct {
	encode, decode func([]byte) []byte
	index          []int
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// newCodec compiles a schema as the registry returned it, with its references.
func newCodec(registry *sr.Client, schema sr.Schema) *codec {
	sources := map[string]string{}
	for _, reference := range schema.References {
		sources[reference.Name] = must(registry.SchemaTextByVersion(ctx, reference.Subject, reference.Version))
	}
	switch schema.Type {
	case sr.TypeAvro:
		for _, source := range sources {
			avro.MustParse(source)
		}
		parsed, api := avro.MustParse(schema.Schema), avro.Config{TagKey: "json"}.Freeze()
		return &codec{
			encode: func(line []byte) []byte {
				var value flight
				check(json.Unmarshal(line, &value))
				return must(api.Marshal(parsed, value))
			},
			decode: func(payload []byte) []byte {
				var value flight
				check(api.Unmarshal(parsed, payload, &value))
				return must(json.Marshal(value))
			},
		}
	case sr.TypeProtobuf:
		sources["main.proto"] = schema.Schema
		resolver := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)}
		compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(resolver)}
		descriptor := must(compiler.Compile(ctx, "main.proto"))[0].Messages().ByName("Flight")
		return &codec{
			encode: func(line []byte) []byte {
				message := dynamicpb.NewMessage(descriptor)
				check(protojson.Unmarshal(line, message))
				return must(proto.Marshal(message))
			},
			decode: func(payload []byte) []byte {
				message := dynamicpb.NewMessage(descriptor)
				check(proto.Unmarshal(payload, message))
				return must(protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(message))
			},
			index: []int{descriptor.Index()},
		}
	}
	same := func(data []byte) []byte { return data }
	return &codec{encode: same, decode: same}
}

func write(kafka *kgo.Client, registry *sr.Client, topic, directory, format string, inHeader bool) {
	kind := map[string]sr.SchemaType{"avsc": sr.TypeAvro, "proto": sr.TypeProtobuf, "json": sr.TypeJSON}[format]
	register := func(subject, file string, references ...sr.SchemaReference) sr.SubjectSchema {
		text := string(must(os.ReadFile(directory + "/" + file + "." + format)))
		return must(registry.CreateSchema(ctx, subject, sr.Schema{Schema: text, Type: kind, References: references}))
	}
	imported := register(topic+"-route", "route")
	name := "route." + format
	if kind == sr.TypeAvro {
		name = "flights.Route"
	}
	schema := register(topic+"-value", "flight", sr.SchemaReference{Name: name, Subject: imported.Subject, Version: imported.Version})
	codec := newCodec(registry, schema.Schema)
	var records []*kgo.Record
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		record := &kgo.Record{Topic: topic}
		if inHeader {
			record.Headers = []kgo.RecordHeader{{Key: guidHeader, Value: must(framing.AppendEncodeGUID(nil, schema.GUID, codec.index))}}
		} else {
			record.Value = must(framing.AppendEncode(nil, schema.ID, codec.index))
		}
		record.Value = append(record.Value, codec.encode(lines.Bytes())...)
		records = append(records, record)
	}
	check(kafka.ProduceSync(ctx, records...).FirstErr())
}

func read(kafka *kgo.Client, registry *sr.Client, topic string, count int) {
	kafka.AddConsumeTopics(topic)
	codecs := map[string]*codec{}
	for count > 0 {
		fetches := kafka.PollRecords(ctx, count)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			framed := record.Value
			if len(record.Headers) > 0 && record.Headers[0].Key == guidHeader {
				framed = append(append([]byte{}, record.Headers[0].Value...), record.Value...)
			}
			id, guid, payload, err := framing.DecodeIDOrGUID(framed)
			check(err)
			key := fmt.Sprint(id, guid)
			if codecs[key] == nil && guid != "" {
				codecs[key] = newCodec(registry, must(registry.SchemaByGUID(ctx, guid)).Schema)
			} else if codecs[key] == nil {
				codecs[key] = newCodec(registry, must(registry.SchemaByID(ctx, id)))
			}
			if wanted := codecs[key].index; wanted != nil {
				var index []int
				index, payload, err = framing.DecodeIndex(payload, 1)
				if err != nil || index[0] != wanted[0] {
					log.Panicf("the message index is %v, not %v: %v", index, wanted, err)
				}
			}
			fmt.Printf("%s\n", codecs[key].decode(payload))
			count--
		}
	}
}

func main() {
	kafka := must(kgo.NewClient(kgo.SeedBrokers(os.Args[1])))
	defer kafka.Close()
	registry := must(sr.NewClient(sr.URLs(os.Args[2])))
	topic, format := os.Args[3], os.Args[4]
	if os.Args[5] == "write" {
		write(kafka, registry, topic, os.Args[6], format, os.Args[7] == "header")
	} else {
		read(kafka, registry, topic, must(strconv.Atoi(os.Args[6])))
	}
}
