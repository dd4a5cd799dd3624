// Package storetest has object stores for tests: one in memory, and a wrapper that counts requests and injects faults.
// Both work in a testing/synctest bubble.
package storetest
