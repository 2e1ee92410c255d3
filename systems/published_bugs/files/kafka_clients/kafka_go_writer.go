// Fetches an order, writes its invoice and commits. The Writer keeps its default RequiredAcks unless the
// environment has ACKS=all.
package main

import (
	"context"
	"log"
	"os"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	brokers, ctx := strings.Split(os.Getenv("KAFKA_BROKERS"), ","), context.Background()
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:           brokers,
		GroupID:           "billing",
		Topic:             "orders",
		SessionTimeout:    6 * time.Second,
		HeartbeatInterval: time.Second,
		MaxWait:           time.Second,
	})
	writer := &kafka.Writer{Addr: kafka.TCP(brokers...), Topic: "invoices", Balancer: &kafka.Hash{}, BatchSize: 1}
	if os.Getenv("ACKS") == "all" {
		writer.RequiredAcks = kafka.RequireAll
	}
	for {
		order, err := reader.FetchMessage(ctx)
		if err != nil {
			log.Fatal(err)
		}
		if err = writer.WriteMessages(ctx, kafka.Message{Key: order.Key, Value: order.Value}); err != nil {
			log.Fatal(err)
		}
		if err = reader.CommitMessages(ctx, order); err != nil {
			log.Print(err)
		}
	}
}
