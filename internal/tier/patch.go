package tier

import (
	"context"
	"io"

	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// Replicas roll at different offsets, so a replica often has only a part of an object. If that part includes all corrupt
// chunks, the replica repairs a download of the object. The checksums in the footer prove that it has the right bytes.

// patch writes a repaired copy of a corrupt object under a key, or returns errDiffers. It never writes a partial repair,
// which could overwrite the complete repair of another replica.
func (m *Manager) patch(ctx context.Context, r replicaLog, f fault, key string) error {
	if len(f.chunks) == 0 || f.chunks[0].Start < r.log.LocalStart() || !corruptBelow(f.chunks, r.log.End()) {
		return errDiffers
	}
	file, err := m.createSpool()
	if err != nil {
		return err
	}
	defer m.removeSpool(file)
	c := &objectCopy{file: file, key: f.key, source: f.Object}
	if err := c.download(ctx, m); err != nil {
		return err
	}
	if c.index == nil {
		return errDiffers
	}
	for _, loss := range c.lost {
		chunk := c.index.Chunks[c.index.Find(loss.Start)]
		content, err := localChunk(r.log, chunk)
		if err != nil {
			return err
		}
		if _, err := file.WriteAt(content, chunk.Pos); err != nil {
			return err
		}
	}
	err = m.putData(ctx, f.Size, func(ctx context.Context) error {
		return m.o.Store.Put(ctx, key, io.NewSectionReader(file, 0, f.Size), f.Size)
	})
	if err != nil {
		return err
	}
	return storedObject{ctx, m, key}.verify(f.Object)
}

// localChunk returns the bytes of a chunk from a log, or errDiffers.
func localChunk(log *storage.Log, chunk object.Chunk) (content []byte, err error) {
	if chunk.Base < log.LocalStart() || chunk.End > log.End() {
		return nil, errDiffers
	}
	for next := chunk.Base; next < chunk.End; { // a read ends with its segment
		slice, err := log.ReadVerified(next, chunk.End, int(chunk.Size), true)
		if err != nil {
			return nil, err
		}
		batches, err := slice.ReadBytes(nil)
		slice.Release()
		if err != nil {
			return nil, err
		}
		if len(batches) == 0 {
			break
		}
		content, next = append(content, batches...), slice.Next
	}
	if int64(len(content)) != chunk.Size || chunk.Verify(object.Checksum(0, content)) != nil {
		return nil, errDiffers
	}
	return content, nil
}
