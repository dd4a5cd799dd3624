// Package vfstest has file systems for tests: Mem simulates power loss, and Faults injects errors into another one.
package vfstest
