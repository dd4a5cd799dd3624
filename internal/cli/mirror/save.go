package mirror

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// savedFile is a file of --save.
type savedFile struct {
	Path    string `json:"path"`
	Records int64  `json:"records"`
}

// saveRecords writes the records that read produces to dir/topic/kind-partition.jsonl, in the format of
// 'produce --json'. It creates no file without a record. The file is durable when it returns, because the records
// are discarded next.
func saveRecords(dir, topic string, partition int32, kind string, read func(save func(*kgo.Record) error) error) (savedFile, error) {
	saved := savedFile{Path: filepath.Join(dir, topic, fmt.Sprintf("%s-%d.jsonl", kind, partition))}
	if !filepath.IsLocal(topic) {
		return saved, fmt.Errorf("%q is not a valid name for a directory", topic)
	}
	var file *os.File
	buffer := bufio.NewWriter(nil)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	err := read(func(r *kgo.Record) (err error) {
		if file == nil {
			file, err = createBeside(saved.Path)
			if err != nil {
				return err
			}
			buffer.Reset(file)
		}
		r.Topic, r.Partition = topic, partition
		saved.Records++
		return encoder.Encode(messages.JSON(r))
	})
	if file == nil {
		return saved, err
	}
	defer os.Remove(file.Name())
	if err == nil {
		err = errors.Join(buffer.Flush(), file.Sync(), checkExtends(file, saved.Path))
	}
	err = errors.Join(err, file.Close())
	if err == nil {
		err = os.Rename(file.Name(), saved.Path)
	}
	for _, parent := range []string{filepath.Dir(saved.Path), dir} {
		if err == nil {
			err = vfs.OS{}.SyncDir(parent)
		}
	}
	return saved, err
}

// createBeside creates a temporary file that only the user can read.
func createBeside(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	return os.CreateTemp(filepath.Dir(path), ".incomplete-*")
}

// checkExtends fails if path has anything but the start of file. It may be the only copy of the records of an
// earlier failback.
func checkExtends(file *os.File, path string) error {
	old, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer old.Close()
	oldSum, newSum := sha256.New(), sha256.New()
	size, err := io.Copy(oldSum, old)
	if err == nil {
		_, err = io.Copy(newSum, io.NewSectionReader(file, 0, size))
	}
	if err == nil && !bytes.Equal(oldSum.Sum(nil), newSum.Sum(nil)) {
		return fmt.Errorf("%s already exists with other records; choose another directory for --save", path)
	}
	return err
}
