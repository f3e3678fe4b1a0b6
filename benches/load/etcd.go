package main

import (
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/clientv3"
)

// etcdStore is its own client: etcd's users share one connection, here to the leader.
type etcdStore struct {
	*etcd.Client
	lastKey atomic.Int64
}

func openEtcd(at string) (store, error) {
	endpoints := strings.Split(at, ",")
	cluster, err := etcd.New(etcd.Config{Endpoints: endpoints})
	if err != nil {
		return nil, err
	}
	defer cluster.Close()
	for _, endpoint := range endpoints {
		if status := must(cluster.Status(ctx, endpoint)); status.Leader == status.Header.MemberId {
			leader, err := etcd.New(etcd.Config{Endpoints: []string{endpoint}})
			return &etcdStore{Client: leader}, err
		}
	}
	return nil, fmt.Errorf("none of %s leads", at)
}

func accountKey(account int) string { return fmt.Sprintf("account/%06d", account) }

func (s *etcdStore) newKey(prefix string) string {
	return fmt.Sprintf("%s%012d", prefix, s.lastKey.Add(1))
}

func (s *etcdStore) load() error {
	// A transaction has at most 128 operations.
	puts := make([]etcd.Op, 100)
	for first := 1; first <= *accounts; first += len(puts) {
		for i := range puts {
			puts[i] = etcd.OpPut(accountKey(first+i), strconv.Itoa(openingBalance))
		}
		if _, err := s.Txn(ctx).Then(puts...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

func (s *etcdStore) totals() (money, transfers int64, err error) {
	answer, err := s.Txn(ctx).Then(
		etcd.OpGet("account/", etcd.WithPrefix()),
		etcd.OpGet("transfer/", etcd.WithPrefix(), etcd.WithCountOnly()),
	).Commit()
	if err != nil {
		return 0, 0, err
	}
	for _, account := range answer.Responses[0].GetResponseRange().Kvs {
		money += must(strconv.ParseInt(string(account.Value), 10, 64))
	}
	return money, answer.Responses[1].GetResponseRange().Count, nil
}

func (s *etcdStore) connect() (client, error) { return s, nil }

func (s *etcdStore) close() error { return nil }

func (s *etcdStore) insert(value string) error {
	_, err := s.Put(ctx, s.newKey("item/"), value)
	return err
}

// etcd has no interactive transactions.
func (s *etcdStore) insertMany(int) error { return errUnsupported }

func (s *etcdStore) read(account int) error {
	_, err := s.Get(ctx, accountKey(account))
	return err
}

// transfer reads both accounts, and writes if neither has changed: three requests, where SQL has six.
func (s *etcdStore) transfer(from, to int, pause time.Duration) error {
	var unchanged []etcd.Cmp
	writes := []etcd.Op{etcd.OpPut(s.newKey("transfer/"), fmt.Sprint(from, to, 1))}
	for _, side := range []struct{ account, amount int }{{from, -1}, {to, 1}} {
		time.Sleep(pause)
		key := accountKey(side.account)
		answer, err := s.Get(ctx, key)
		if err != nil {
			return err
		}
		balance := must(strconv.Atoi(string(answer.Kvs[0].Value)))
		unchanged = append(unchanged, etcd.Compare(etcd.ModRevision(key), "=", answer.Kvs[0].ModRevision))
		writes = append(writes, etcd.OpPut(key, strconv.Itoa(balance+side.amount)))
	}
	time.Sleep(pause)
	answer, err := s.Txn(ctx).If(unchanged...).Then(writes...).Commit()
	if err == nil && !answer.Succeeded {
		return errConflict
	}
	return err
}
