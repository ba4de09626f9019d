package privacycmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func receiptsCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return cli.Group(&cobra.Command{Use: "receipts", Short: "Check receipts of erasures"}, receiptsKeysCommand(env, dialer), receiptsVerifyCommand(env))
}

func receiptsKeysCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return &cobra.Command{
		Use:   "keys",
		Short: "Print the public keys that receipts are signed with",
		Long:  "Keys prints the cluster's public signing keys. Keep them as keys.json beside your receipts,\nand fetch them again after a restore or a recovery.",
		Args:  cobra.NoArgs,
		RunE: dialer.APIRunE(func(ctx context.Context, server *client.Client, _ []string) error {
			keys, err := server.Keys(ctx)
			if err != nil {
				return err
			}
			return cli.PrintJSON(env.Out, keys)
		}),
	}
}

func receiptsVerifyCommand(env *cli.Env) *cobra.Command {
	var keys string
	c := &cobra.Command{
		Use:   "verify [FILE…]",
		Short: "Check the signatures of receipts, without a server",
		Long: `Verify checks the receipts in the files, or on standard input, and prints what each
one states. It fails if any is not valid. It needs no server and no token.

A receipt proves only as much as the keys do. Get them from the cluster yourself,
with 'cloakroom receipts keys', and not from the sender of the receipt. The receipt
of a restored copy, such as a rehearsal, is not valid with the original's keys.`,
		RunE: func(_ *cobra.Command, files []string) (failed error) {
			if len(files) == 0 {
				files = []string{"-"}
			}
			for i, file := range files {
				if err := verifyReceiptFile(env, file, cmp.Or(keys, filepath.Join(filepath.Dir(file), "keys.json"))); err != nil {
					failed = errors.Join(failed, fmt.Errorf("file %d: %w", i+1, err))
				}
			}
			return failed
		},
	}
	c.Flags().StringVar(&keys, "keys", "", "file with the public keys; without it, keys.json beside the receipts")
	return c
}

// maxReceiptMiB limits one file. It is enough for about 400,000 receipts.
const maxReceiptMiB = 256

func verifyReceiptFile(env *cli.Env, path, keysPath string) error {
	text, err := env.ReadFileUpTo(path, "receipts", maxReceiptMiB)
	if err != nil {
		return err
	}
	keys, err := readReceiptKeys(env, keysPath)
	if err != nil {
		return fmt.Errorf("%w (save the output of 'cloakroom receipts keys' as keys.json, or give --keys)", err)
	}
	receipts, unreadable := savedDocuments(text)
	if len(receipts) == 0 {
		if unreadable != nil {
			return unreadable
		}
		return errors.New("there is no receipt")
	}
	return errors.Join(verifyEach(env, keys, unwrapReceipts(receipts)), unreadable)
}

func readReceiptKeys(env *cli.Env, path string) (client.ReceiptKeys, error) {
	text, err := env.ReadFile(path, "keys")
	if err != nil {
		return nil, err
	}
	if documents, _ := savedDocuments(text); len(documents) == 1 {
		text = documents[0]
	}
	return client.ParseReceiptKeys(text)
}

// httpHead matches the status line and headers that `curl -i` saves before a body.
var httpHead = regexp.MustCompile(`\AHTTP/[\d.]+ \d{3}.*\n(.+\n)*(\n|\z)`)

// savedDocuments returns the JSON objects of a file, in any encoding. The objects may be concatenated,
// be in an array, or follow HTTP headers. With an error it returns the objects before the error.
func savedDocuments(file []byte) (documents []json.RawMessage, _ error) {
	text := charset.Decode(file)
	for rest := text; ; {
		if rest = bytes.TrimLeft(rest, " \t\r\n[],\ufeff"); len(rest) == 0 {
			return documents, nil
		}
		if head := httpHead.Find(rest); head != nil {
			rest = rest[len(head):]
			continue
		}
		var document json.RawMessage
		line := func() int { return 1 + bytes.Count(text[:len(text)-len(rest)], []byte("\n")) }
		switch err := json.NewDecoder(bytes.NewReader(rest)).Decode(&document); {
		case bytes.IndexByte(rest[:min(len(rest), 4)], 0) >= 0:
			return documents, fmt.Errorf("line %d is in another encoding than the lines before it: PowerShell's >> appends UTF-16", line())
		case rest[0] != '{':
			return documents, fmt.Errorf("line %d is not JSON: want the output of erase, or the answer of the API", line())
		case err != nil:
			return documents, fmt.Errorf("receipt %d is not JSON: from line %d on it is cut off, wrapped or changed", len(documents)+1, line())
		}
		documents, rest = append(documents, document), rest[len(document):]
	}
}

// unwrapReceipts replaces each answer of `erase --status` about an erased person by the receipts in it.
func unwrapReceipts(documents []json.RawMessage) (receipts []json.RawMessage) {
	for _, text := range documents {
		var status client.ErasureStatus
		if json.Unmarshal(text, &status) == nil && status.State == "erased" {
			text = status.Receipt
		}
		receipts = append(receipts, text)
		if status.FilesReceipt != nil {
			receipts = append(receipts, status.FilesReceipt)
		}
	}
	return receipts
}

// verifyEach prints one line for each receipt, and goes on after one that is not valid.
func verifyEach(env *cli.Env, keys client.ReceiptKeys, receipts []json.RawMessage) error {
	out, bad := bufio.NewWriter(env.Out), 0
	for i, text := range receipts {
		stated, err := keys.Verify(text)
		if err == nil {
			verdict := "valid:"
			if stated.Compromised {
				verdict = "signed by a COMPROMISED key, so trust it only if you had it before the theft:"
			}
			fmt.Fprintln(out, verdict, cli.Printable(statementOf(stated)))
			continue
		}
		var refusal client.Problem
		var status client.ErasureStatus
		if json.Unmarshal(text, &refusal) == nil && refusal.Status != 0 {
			err = fmt.Errorf("not a receipt, but an error with status %d", refusal.Status)
		} else if json.Unmarshal(text, &status) == nil && status.State == "scheduled" {
			err = errors.New("not a receipt, but a scheduled erasure: 'cloakroom erase --status' gives the receipt after the delay")
		}
		bad++
		fmt.Fprintf(out, "NOT VALID: receipt %d: %v\n", i+1, err)
	}
	if err := out.Flush(); err != nil || bad == 0 {
		return err
	}
	return fmt.Errorf("%d of %d receipts are not valid", bad, len(receipts))
}

func statementOf(r client.Receipt) string {
	text := fmt.Sprintf("%s, cluster %s, erased %s: %s", r.ID, r.Cluster, r.Erased.Format(time.RFC3339), r.Statement)
	if len(r.Fields) > 0 {
		text += " (" + strings.Join(r.Fields, ", ") + ")"
	}
	if len(r.RetiredNotErased) > 0 {
		text += "; retired and not erased: " + strings.Join(r.RetiredNotErased, ", ")
	}
	if r.Backups != "" {
		text += "; " + r.Backups
	}
	if !r.BackupsUntil.IsZero() {
		text += " until " + r.BackupsUntil.Format(time.RFC3339)
	}
	if r.Unknown {
		text += ", but the id was unknown, so the person may remain under another pseudonym"
	}
	if r.BlockedSources > 0 {
		text += fmt.Sprintf(", %d source(s) blocked", r.BlockedSources)
	}
	if r.EarlierHistory {
		text += "; signed by the history from which this cluster was restored or recovered, so erase the person again if that came after the backup"
	}
	return text
}
