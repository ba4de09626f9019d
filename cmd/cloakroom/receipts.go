package main

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/charset"
)

func (a *app) receipts() *cobra.Command {
	return group(&cobra.Command{Use: "receipts", Short: "Check receipts of erasures"}, a.receiptKeys(), a.verifyReceipts())
}

func (a *app) receiptKeys() *cobra.Command {
	return &cobra.Command{
		Use:   "keys",
		Short: "Print the public keys that receipts are signed with",
		Long:  "Keys prints the cluster's public signing keys. Keep them as keys.json beside your receipts.",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.withClient(func(server *client.Client) error {
				keys, err := server.Keys(c.Context())
				if err != nil {
					return err
				}
				return printJSON(a.out, keys)
			})
		},
	}
}

func (a *app) verifyReceipts() *cobra.Command {
	var keys string
	c := &cobra.Command{
		Use:   "verify [FILE…]",
		Short: "Check the signatures of receipts, without a server",
		Long: `Verify checks the receipts in the files, or on standard input, and prints what each
one states. It fails if any is not valid. It needs no server and no token.

A receipt proves only as much as the keys do. Get them from the cluster yourself,
with 'cloakroom receipts keys', and not from the sender of the receipt.`,
		RunE: func(_ *cobra.Command, files []string) (failed error) {
			if len(files) == 0 {
				files = []string{"-"}
			}
			for i, file := range files {
				if err := a.verifyReceiptFile(file, cmp.Or(keys, filepath.Join(filepath.Dir(file), "keys.json"))); err != nil {
					failed = errors.Join(failed, fmt.Errorf("file %d: %w", i+1, err))
				}
			}
			return failed
		},
	}
	c.Flags().StringVar(&keys, "keys", "", "file with the public keys; without it, keys.json beside the receipts")
	return c
}

// maxReceiptBytes bounds one file. It is room for some 400,000 receipts.
const maxReceiptBytes = 256 << 20

func (a *app) verifyReceiptFile(path, keysPath string) error {
	keys, err := a.readReceiptKeys(keysPath)
	if err != nil {
		return fmt.Errorf("%w (save the output of 'cloakroom receipts keys' as keys.json, or give --keys)", err)
	}
	file, err := a.open(path, "receipts")
	if err != nil {
		return err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxReceiptBytes+1))
	if err != nil {
		return err
	}
	if len(text) > maxReceiptBytes {
		return fmt.Errorf("more than %d MiB of receipts: split the file", maxReceiptBytes>>20)
	}
	return a.verifyEach(keys, json.NewDecoder(bytes.NewReader(charset.Decode(text))))
}

func (a *app) readReceiptKeys(path string) (client.ReceiptKeys, error) {
	text, err := a.input(path, "keys")
	if err != nil {
		return nil, err
	}
	return client.ParseReceiptKeys(charset.Decode(text))
}

// verifyEach prints one line for each receipt, and goes on after one that is not valid.
func (a *app) verifyEach(keys client.ReceiptKeys, receipts *json.Decoder) error {
	out := bufio.NewWriter(a.out)
	defer out.Flush()
	count, bad := 0, 0
	for {
		var text json.RawMessage
		switch err := receipts.Decode(&text); {
		case err == nil:
			count++
		case err != io.EOF:
			return fmt.Errorf("receipt %d is not JSON", count+1)
		case count == 0:
			return errors.New("there is no receipt")
		case bad > 0:
			return fmt.Errorf("%d of %d receipts are not valid", bad, count)
		default:
			return out.Flush()
		}
		if stated, err := keys.Verify(text); err != nil {
			bad++
			fmt.Fprintf(out, "NOT VALID: receipt %d: %v\n", count, err)
		} else {
			fmt.Fprintln(out, "valid:", printable(statementOf(stated)))
		}
	}
}

func statementOf(r client.Receipt) string {
	text := fmt.Sprintf("%s, cluster %s, erased %s: %s", r.ID, r.Cluster, r.Erased.Format(time.RFC3339), r.Statement)
	if len(r.Fields) > 0 {
		text += " (" + strings.Join(r.Fields, ", ") + ")"
	}
	if r.BlockedSources > 0 {
		text += fmt.Sprintf(", %d source(s) blocked", r.BlockedSources)
	}
	return text
}
