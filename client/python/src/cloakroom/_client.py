"""The public calls."""

import copy
import functools
import hmac
import inspect
import json
import os
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import date
from typing import TYPE_CHECKING, Any, TypeVar, cast
from uuid import UUID, uuid4

from ._addresses import Addresses
from ._cache import CacheOptions, CacheStats
from ._call import Answer, Call, Drawn, encode, read_headers
from ._claim import check_claim, claim_all, finish_sign_up
from ._cluster import Limits
from ._dates import parse_dates, to_text
from ._errors import CloakroomError, OnError, warner
from ._fallback import as_page, with_fallback
from ._ids import Pseudonym, canonical, canonical_all
from ._markers import Format, MarkedTexts, check_people
from ._mint import mint, pseudonyms
from ._node import Node
from ._options import check_at_least, parse_actor, parse_addresses
from ._process import PerProcess
from ._reports import hide_from_django
from ._resolver import Query, distinct, listed, names, parse_ids
from ._sealing import Sealing
from ._search import arrange, only_hit, pages
from ._session import Session
from ._text import Read, Revealer, hide, used_in
from ._tls import Trust
from ._token import Token
from ._types import (
    Arranged,
    BrowserGrant,
    Claimed,
    Context,
    Fields,
    Form,
    Found,
    Hidden,
    Hits,
    Id,
    Order,
    Person,
    Placeholders,
    Resolved,
    Source,
    Span,
    SpanUnit,
    Ttl,
    Written,
)

if TYPE_CHECKING:
    from .sealed import Sealer

_T = TypeVar("_T")


class Cloakroom:
    """A client for one cluster. Create one for the whole program: threads and forked processes may share it.

    Args:
        addresses: A URL whose name has an address for each node, or URLs of the nodes or of a proxy, as a list or
            separated by commas. Only loopback may use http.
        token: The token, or a function that returns the current one. The function runs for every read and
            write, in any thread, and sees the caller's context variables but not their thread-local ones. While it
            fails, the client uses the last token, whoever it came from. So use one client for each principal.
        token_file: Instead of `token`: a file that holds it. The client reads it again after a second, and after a 401.
        no_token: Instead of `token`: send none, because a proxy beside the application adds it.
        ca_file: PEM certificates to trust instead of the system's. `cloakroom nodes ca` prints the cluster's.
        purpose: Why you call. Required if the grant lists purposes.
        actor: On whose behalf all calls are made, in a program that serves one person. A server uses `as_actor`.
        noun: The first word of a fallback label.
        cache: Keeps resolved values in this process. The grant needs the action `events`.
        partial_budget: Over the budget, a resolve still returns the people who count or fit, and lists the others.
            By default `name`, `names` and `mint_read` do so, and `resolve` fails as a whole.
        dates: The fields whose values `resolve`, `get` and `search` return as `date`. A write always takes a `date`.
        sealed: Seals and opens the fields that it names. It comes from `cloakroom.sealed`. The `context` of a call ties
            sealed values to their person, in 1 to 255 bytes; the default is the pseudonym. A read of several people
            takes a function of the id. A CloakroomError stands in the place of a value that cannot be opened.
        read_timeout: Limits a read with all its attempts, in seconds.
        write_timeout: Limits a write with all its attempts.
        attempt_timeout: How long a node may be silent before the next one is asked too. The default is 0.3
            for a read of up to 200 ids, and an equal share of `write_timeout` for a write.
        retries: How often a call goes back to a node that it has already asked.
        keep_order: Ask the nodes in the given order, and leave one only when it fails. By default, clients spread.
        plain_ids: Return ids as plain `str`, which has no `uuid` and does not equal its `UUID`.
        on_error: Receives the errors behind fallback labels and a stopped cache, in any thread. It must not raise.
            The default writes a warning to the logger "cloakroom".
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        token: str | Callable[[], str] | None = None,
        *,
        token_file: str | os.PathLike[str] | None = None,
        no_token: bool = False,
        ca_file: str | os.PathLike[str] | None = None,
        purpose: str | None = None,
        actor: str | None = None,
        noun: str = "Customer",
        cache: bool | CacheOptions = False,
        partial_budget: bool | None = None,
        dates: Iterable[str] = (),
        sealed: "Sealer | None" = None,
        read_timeout: float = 6,
        write_timeout: float = 30,
        attempt_timeout: float | None = None,
        retries: int = 4,
        keep_order: bool = False,
        plain_ids: bool = False,
        on_error: OnError | None = None,
    ) -> None:
        hide_from_django()
        check_at_least(0.001, read_timeout=read_timeout, write_timeout=write_timeout, attempt_timeout=attempt_timeout)
        check_at_least(0, retries=retries)
        bearer = Token(token, token_file, no_token)
        urls = parse_addresses(addresses)
        trust = Trust(ca_file) if any(url.scheme == "https" for url in urls) else None
        self._token_is_function = bearer.is_function
        self._purpose = purpose
        self._noun = noun
        self._id = cast(type[Pseudonym], str if plain_ids else Pseudonym)
        self._partial_budget = partial_budget
        self._dates = distinct(dates)
        self._sealing = Sealing(sealed)
        self._actor = None if actor is None else parse_actor(actor)
        self._owner: Cloakroom | None = None  # the client that this is a view of
        self._on_error = report = on_error or warner()
        limits = Limits(read_timeout, write_timeout, attempt_timeout, retries)
        options = CacheOptions() if cache is True else cache or None
        self._sessions = PerProcess(
            lambda: Session(
                Addresses([Node(url, bearer, trust) for url in urls], keep_order), bearer, limits, options, report
            )
        )
        self._closed = False

    def as_actor(self, actor: str) -> "Cloakroom":
        """Return a view whose calls the audit log records on behalf of the actor, such as an employee's id.

        A view is cheap and shares the connections. The actor has 1 to 256 bytes, no control characters and no
        outer spaces.
        """
        view = copy.copy(self)
        view._actor, view._owner = parse_actor(actor), self._owner or self
        return view

    def _current_actor(self) -> str | None:
        return self._actor

    def name(
        self,
        id: Hashable,
        *,
        field: str = "display_name",
        noun: str | None = None,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        context: Context | None = None,
    ) -> str:
        """Return the name, or the fallback label. For a page use `names`, which makes one request."""
        return self.names(
            [id],
            field=field,
            noun=noun,
            form=form,
            purpose=purpose,
            after=after,
            linearizable=linearizable,
            context=context,
        )[id]

    def names(
        self,
        ids: Iterable[Id],
        *,
        field: str = "display_name",
        noun: str | None = None,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        context: Context | None = None,
    ) -> dict[Id, str]:
        """Return each id's name, or its fallback label if there is none or the request fails."""
        given, query = listed(ids), self._names_query(field, form, purpose, after, linearizable)
        if cached := self._cached_names(given, query, context):
            return cached
        texts, plain = canonical_all(given), not self._sealing.concerns(query.fields, context)
        session = self._session
        fetched = session.fetch_if_hung(texts, query)
        if not fetched:
            with as_page():
                fetched = session.fetch(texts, session.for_labels(query), field if plain else None)
        if fetched.in_order:
            return dict(zip(given, fetched.in_order, strict=True))
        asked = dict(zip(given, texts, strict=True))
        if plain and (page := fetched.names(asked, field)):
            return page
        subjects = fetched.subjects(asked, self._on_error)
        self._sealing.open(subjects, context, several=len(asked) > 1)
        return names(asked, subjects, field, noun or self._noun, self._on_error)

    def resolve(
        self,
        ids: Iterable[Id],
        fields: Iterable[str],
        *,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        partial_budget: bool | None = None,
        context: Context | None = None,
    ) -> Resolved[Id]:
        """Turn ids into values. Raise CloakroomError on a refusal, or if no id was answered.

        `after` is the `index` of another client's write that this read must see. With `linearizable` it sees every
        acknowledged write. Both bypass the cache. `partial_budget` replaces the client's option.
        """
        asked = parse_ids(ids)
        query = self._query(fields, form, purpose, after, linearizable, partial_budget)
        result = self._session.fetch(asked.values(), query).resolved(asked)
        self._sealing.open(result.subjects, context, several=len(asked) > 1)
        parse_dates(result.subjects, self._dates)
        return result

    def get(
        self,
        id: str | UUID,
        *,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool | None = None,
        context: Context | None = None,
    ) -> Person | None:
        """Read all granted fields and the version. Return None if there is no such person.

        It sees every acknowledged write, unless `linearizable` is False.
        """
        headers = read_headers(purpose or self._purpose, after)
        headers["Cloakroom-Consistency"] = "lease" if linearizable is False else "linearizable"
        found = self._find(Call("GET", _path(id), headers, about=[str(id).lower()], reads=1))
        if not found:
            return None
        people = {id: found["fields"]}
        self._sealing.open(people, context, several=False)
        parse_dates(people, self._dates)
        return Person(self._id(found["id"]), found["version"], people[id])

    def search(
        self,
        field: str | Sequence[str],
        *,
        equals: str | date | None = None,
        contains: str | None = None,
        order: Order | None = None,
        order_by: str | Iterable[str] = (),
        locale: str | None = None,
        limit: int = 20,
        fields: Iterable[str] = (),
        cursor: str | None = None,
        domain: str | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        context: Callable[[str], str | None] | None = None,
    ) -> Hits:
        """Return one page of the people whose field matches. The grant needs the action `search`.

        Give `equals`, which ignores case, or `contains`, which also ignores accents and punctuation, and wants every
        word somewhere in the value. With `contains`, `field` may be a list of up to 4 names.

        `limit` is at most 1,000. `fields` names values to return with each hit, and `cursor` comes
        from the previous page. A search is never cached.

        `order` sorts the hits by the field, or by up to 4 fields in `order_by`, as readers of a `locale` such as "sv"
        expect. With `order` and without a query, the search lists everybody who has a value in the field.
        """
        for name in [field] if isinstance(field, str) else field:
            self._sealing.refuse_query(name)
        body = encode(
            field=field if isinstance(field, str) else list(field),
            equals=to_text(equals),
            contains=contains,
            order=order,
            order_by=(order_by if isinstance(order_by, str) else list(order_by)) or None,
            locale=locale,
            limit=limit,
            fields=distinct(fields) or None,
            cursor=cursor or None,
            domain=domain,
        )
        headers = read_headers(purpose or self._purpose, after, linearizable)
        answer = self._send(Call("POST", "/v1/search", headers, body, expect="ids", reads=max(limit, 1)))
        page = answer.body
        ids = list(map(self._id, page["ids"]))
        hits = Hits(ids, page.get("subjects", {}), page.get("complete", False), page.get("cursor"), [*answer.withheld])
        self._sealing.open(hits.subjects, context, several=True)
        parse_dates(hits.subjects, self._dates)
        return hits

    def search_pages(
        self,
        field: str | Sequence[str],
        *,
        equals: str | date | None = None,
        contains: str | None = None,
        order: Order | None = None,
        order_by: str | Iterable[str] = (),
        locale: str | None = None,
        limit: int = 20,
        fields: Iterable[str] = (),
        cursor: str | None = None,
        domain: str | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        context: Callable[[str], str | None] | None = None,
    ) -> Iterator[Hits]:
        """Yield every page of `search`; some may be empty. Raise "incomplete" after a last page that is incomplete."""
        search = functools.partial(
            self.search,
            field,
            equals=equals,
            contains=contains,
            order=order,
            order_by=order_by if isinstance(order_by, str) else list(order_by),
            locale=locale,
            limit=limit,
            fields=distinct(fields),
            domain=domain,
            purpose=purpose,
            after=after,
            linearizable=linearizable,
            context=context,
        )
        return pages(lambda cursor: search(cursor=cursor), cursor)

    def find_by_email(
        self,
        address: str,
        *,
        field: str = "email",
        domain: str | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = True,
    ) -> Pseudonym | None:
        """Return the id of the person with this address, or None. A login right after a sign-up works.

        Raise "ambiguous" if it finds several people, and "incomplete" if it finds nobody but could not look everywhere.
        It needs a purpose, here or from the client, because without one any objection would hide a person.
        """
        if not (purpose or self._purpose):
            raise TypeError('find_by_email needs a purpose: pass one, such as purpose="login"')
        if not address.strip():
            return None
        return only_hit(
            self.search_pages(
                field, equals=address, limit=2, domain=domain, purpose=purpose, after=after, linearizable=linearizable
            )
        )

    def arrange(
        self,
        ids: Iterable[Id],
        field: str,
        *,
        contains: str | None = None,
        order: Order | None = None,
        locale: str | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
    ) -> Arranged[Id]:
        """Filter and sort up to 5,000 ids by a field. Every id counts against the budget.

        `contains` keeps only the people whose value has all its words; an empty string keeps everybody. Sorting
        follows the alphabet of `locale`, and puts people without a value last. Without `order` the given order stays.
        """
        headers = read_headers(purpose or self._purpose, after, linearizable)
        self._sealing.refuse_query(field)
        return arrange(self._send, headers, distinct(ids), field, contains, order, locale)

    def deposit(
        self,
        fields: Fields,
        *,
        domain: str | None = None,
        ttl: Ttl | None = None,
        idempotency_key: str | None = None,
        context: str | None = None,
        provisional: bool | str = False,
    ) -> Written:
        """Store a person under a new pseudonym.

        A `provisional` person vanishes unless you `claim` them: within seven days, or a time such as "24h".

        `ttl` says how long to keep the values, such as "8760h": for all fields, or by field name.
        With your own `idempotency_key` you can repeat the call. The client's retries need none. With a sealed value the
        key must be a random UUID, and a repetition has `created=False` and an empty version.
        """
        drawn = None if idempotency_key else Drawn.now()
        key = idempotency_key or str(uuid4())
        id = self._sealing.pseudonym(fields, key)
        values = self._sealing.seal(fields, id if context is None else context)
        body = encode(fields=values, domain=domain, ttl=ttl, provisional=provisional or None)
        if not id:
            return self._store(Call("POST", "/v1/subjects", self._keyed(key), body, drawn=drawn))
        try:
            return self._store(Call("PUT", _path(id), {**self._keyed(key), "If-None-Match": "*"}, body, drawn=drawn))
        except CloakroomError as error:
            if error.code not in ("idempotency", "version"):
                raise
        # Only this key leads to the pseudonym. So an earlier call has stored the person, in other bytes.
        self._session.writes.add(id, None)
        return Written(self._id(id), "", created=False, index=None)

    def sign_up(
        self,
        fields: Fields,
        key: str,
        commit: Callable[[Pseudonym], _T],
        *,
        domain: str | None = None,
        context: str | None = None,
    ) -> _T:
        """Store a new person, let `commit` save their pseudonym in your database, and return what it returns.

        `key` is random for each rendered form, and has at least 16 characters. A form that is sent twice gives one
        person, and calls `commit` twice with one pseudonym, so make that column unique. If `commit` raises, so does
        this call: the person expires, and their unique values stay free.

        Raise "value-taken" if somebody has a unique value; `faults` names the field. An error after the commit has a
        `pseudonym`. If that one is "value-taken", another sign-up has won the value, so delete your row.
        """
        id = self._begin_sign_up(fields, key, domain, context)
        result = commit(id)
        if inspect.iscoroutine(result):
            result.close()
            raise TypeError("an asynchronous commit needs AsyncCloakroom")
        finish_sign_up(self.claim, id, self._session.limits)
        return result

    def claim(self, id: str | UUID) -> None:
        """Keep a provisional person. Call it after your database has committed their pseudonym. You can repeat it.

        Raise "not-found" if the person is missing. Raise "value-taken" if they are kept, but another sign-up has
        taken over a unique value.
        """
        check_claim(self.claim_all([_check_id(id)]))

    def claim_all(self, ids: Iterable[Id]) -> Claimed[Id]:
        """Claim any number of people, such as the newest rows of your table. Check the result's lists."""
        return claim_all(self._send, self._headers(), distinct(ids))

    def update(
        self,
        id: str | UUID,
        fields: Fields,
        *,
        version: str | None = None,
        ttl: Ttl | None = None,
        idempotency_key: str | None = None,
        context: str | None = None,
    ) -> Written:
        """Replace the named fields; None erases one. With `version`, fail if somebody else has written since."""
        headers = {**self._keyed(idempotency_key), "If-Match": version and f'"{version}"'}
        sent = self._sealing.seal(fields, _check_id(id) if context is None else context)
        call = Call("PATCH", _path(id), headers, encode(fields=sent, ttl=ttl), once=not version)
        return self._store(call, changes=str(id))

    def erase(self, id: str | UUID) -> dict[str, Any]:
        """Erase a person permanently, and return the signed receipt. Repeating it returns the same receipt."""
        call = Call("DELETE", _path(id), self._headers(), expect="receipt")
        return self._send(call, changes=str(id)).body

    def schedule_erasure(self, id: str | UUID, *, block_source: bool = False) -> dict[str, Any]:
        """Hide a person at once, and erase them after the delay of your grant. Return what `erasure_status` would.

        With `block_source`, their logins create no new person unless the erasure is cancelled, and "blocked_sources"
        counts them. That needs the action `erase`.
        """
        query = "?block_source=true" if block_source else ""
        call = Call("POST", f"{_path(id)}/erasure{query}", self._headers(), expect="state")
        return self._send(call, changes=str(id)).body

    def erasure_status(self, id: str | UUID) -> dict[str, Any]:
        """Return the "state" of a person's erasure: "none", "scheduled" with "erase_at", or "erased" with "receipt"."""
        return self._send(Call("GET", f"{_path(id)}/erasure", self._headers(), expect="state")).body

    def cancel_erasure(self, id: str | UUID) -> dict[str, Any]:
        """Cancel a scheduled erasure, or raise "erased" if it is too late.

        Without the action `rights`, raise "denied" unless only your principal has asked for the erasure, and "conflict"
        if the person has lost a unique value. With it, "value_taken" and "sources_taken" report such a loss.
        """
        call = Call("POST", f"{_path(id)}/erasure/cancel", self._headers(), expect="state")
        return self._send(call, changes=str(id)).body

    def find_or_create(
        self,
        source: Source,
        fields: Fields,
        *,
        domain: str | None = None,
        ttl: Ttl | None = None,
        idempotency_key: str | None = None,
        context: str | None = None,
    ) -> Written:
        """Return the pseudonym for a login. Store the fields only if the person is new. Sealed ones need `context`."""
        sent = self._sealing.seal(fields, context)
        body = encode(issuer=source.issuer, subject=source.subject, fields=sent, domain=domain, ttl=ttl)
        return self._store(Call("POST", "/v1/subjects/by-source", self._keyed(idempotency_key), body))

    def look_up(self, source: Source, *, domain: str | None = None) -> Found | None:
        """Return the pseudonym for a login, or None. Change nothing."""
        body = encode(issuer=source.issuer, subject=source.subject, domain=domain)
        found = self._find(Call("POST", "/v1/subjects/by-source/lookup", self._headers(), body, reads=1))
        return Found(self._id(found["id"]), found["version"]) if found else None

    def tie_source(self, id: str | UUID, source: Source) -> Written:
        """Tie a login to an existing person."""
        body = encode(issuer=source.issuer, subject=source.subject)
        return self._store(Call("PUT", f"{_path(id)}/source", self._headers(), body), changes=str(id))

    def mint_read(
        self,
        ids: Iterable[Hashable],
        *,
        origin: str,
        fields: Iterable[str] = ("display_name",),
        ttl: str | None = None,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        partial_budget: bool | None = None,
    ) -> BrowserGrant:
        """Let a browser read these people, who count against the budget now. Pass only ids that the server has chosen.

        `origin` is the page's, such as "https://shop.example". The grant lasts for `ttl`: by default "2m", at most
        "10m". If no id is a pseudonym, or the request fails, the grant is empty and the page shows its fallbacks.
        `on_error` gets the error. More than 1,000 different people are a ValueError. The token needs the action
        `delegate`.
        """
        if people := pseudonyms(ids):
            headers = read_headers(purpose or self._purpose, after, linearizable)
            partial = self._partial_budget is not False if partial_budget is None else partial_budget
            try:
                with with_fallback(), as_page():
                    return mint(
                        self._send,
                        self._id,
                        headers,
                        people,
                        fields,
                        origin=origin,
                        ttl=ttl,
                        form=form,
                        partial_budget=partial,
                    )
            except CloakroomError as error:
                self._on_error(error)
        return BrowserGrant()

    def mint_deposit(
        self,
        fields: Iterable[str],
        *,
        origin: str,
        provisional: bool | str,
        ttl: str | None = None,
        domain: str | None = None,
        purpose: str | None = None,
    ) -> BrowserGrant:
        """Let a browser store these fields of one new person. Keep the `id` in the session: nobody exists yet.

        `provisional` is as for `deposit`. The claim then ends the grant. With False, the first write ends it.
        """
        headers = read_headers(purpose or self._purpose)
        return mint(
            self._send,
            self._id,
            headers,
            [],
            fields,
            write=True,
            origin=origin,
            ttl=ttl,
            domain=domain,
            provisional=provisional,
        )

    def mint_update(
        self, id: str | UUID, fields: Iterable[str], *, origin: str, ttl: str | None = None, purpose: str | None = None
    ) -> BrowserGrant:
        """Let a browser replace or erase these fields of this person."""
        headers = read_headers(purpose or self._purpose)
        return mint(self._send, self._id, headers, [_check_id(id)], fields, write=True, origin=origin, ttl=ttl)

    def hide(
        self,
        text: str,
        people: Iterable[str | UUID],
        fields: Iterable[str],
        *,
        map: Placeholders | None = None,
        spans: Iterable[Span] = (),
        span_unit: SpanUnit = "code-point",
        purpose: str | None = None,
    ) -> Hidden:
        """Replace the stored values of these people and fields by placeholders such as [EMAIL_1]. Detect nothing else.

        Raise CloakroomError unless every field of everybody could be read: "not-found" if somebody is erased,
        restricted or unknown, and "denied" or "purpose" if the token may not read a field in plain form.
        The new map extends a copy of `map`, which comes from the earlier turns of a conversation.
        """
        ids = [_check_id(id) for id in distinct(people)]
        return hide(self._reader(purpose, linearizable=True), text, ids, distinct(fields), map or {}, spans, span_unit)

    def reveal(self, text: str, map: Placeholders, *, purpose: str | None = None) -> str:
        """Replace the map's placeholders by the current values, except in URLs. An erased person gets the label."""
        return self._revealer(used_in(text, map), purpose).feed(text, last=True)

    def reveal_stream(self, chunks: Iterable[str], map: Placeholders, *, purpose: str | None = None) -> Iterator[str]:
        """Do the same for a text in chunks, which may be cut anywhere. Read all people of the map once, at first."""
        revealer = self._revealer(map, purpose)
        yield from filter(None, (revealer.feed(chunk) for chunk in chunks))
        if rest := revealer.feed("", last=True):
            yield rest

    def reveal_markers(
        self,
        texts: Iterable[str],
        people: Iterable[object] | Callable[[list[str]], Iterable[object]],
        *,
        format: Format | None = None,
        field: str = "display_name",
        noun: str | None = None,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        context: Context | None = None,
    ) -> list[str]:
        """Replace the markers in texts that visitors wrote by names, with one resolve. No text makes it fail.

        `people` lists whose names may appear. A function gets the pseudonyms that the texts mention, and returns such a
        list. Everybody else gets the fallback label, as in `names`. It reads the first 100 different markers of each
        text, and leaves those in URLs and HTML tags.

        It escapes nothing, and must come after Markdown is rendered. `format` gets each name or label, and the
        pseudonym. It returns the text to insert.
        """
        check_people(people)
        marked = MarkedTexts(texts)
        if not marked.mentioned():
            return marked.texts
        allowed = people(marked.mentioned()) if callable(people) else people
        ids = marked.mentioned_among(allowed)
        found = self.names(
            ids,
            field=field,
            noun=noun,
            form=form,
            purpose=purpose,
            after=after,
            linearizable=linearizable,
            context=context,
        )
        return marked.replace(found, noun or self._noun, format)

    def cache_stats(self) -> CacheStats | None:
        """Return the state of the cache, or None without one."""
        return cache.stats() if (cache := self._session.cache) else None

    def close(self) -> None:
        """Drop the cache and close the connections, for all views too. On a view, do nothing."""
        if not self._owner:
            self._closed = True
            self._sessions.get().close()

    def __enter__(self) -> "Cloakroom":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def _session(self) -> Session:
        session = self._sessions.get()
        if (self._owner or self)._closed:
            session.close()  # it is new if the client was closed before a fork
        return session

    def _query(
        self,
        fields: Iterable[str],
        form: Form | None,
        purpose: str | None,
        after: str | None,
        linearizable: bool,
        partial_budget: bool | None,
    ) -> Query:
        partial = bool(self._partial_budget) if partial_budget is None else partial_budget
        return Query(
            distinct(fields), form, purpose or self._purpose, after, linearizable, partial, self._current_actor()
        )

    def _names_query(
        self, field: str, form: Form | None, purpose: str | None, after: str | None, linearizable: bool
    ) -> Query:
        return self._query([field], form, purpose, after, linearizable, self._partial_budget is not False)

    def _cached_names(self, ids: list[Id], query: Query, context: Context | None) -> dict[Id, str] | None:
        """Return the page if the cache has all its names. The cache holds only pseudonyms, so the ids need no check."""
        session = self._session
        if not (cache := session.cache) or self._sealing.concerns(query.fields, context):
            return None
        if session.token.is_fixed:
            return cache.names(ids, query.cache_key())
        token = session.token.at_hand()
        return cache.names(ids, query._replace(token=token).cache_key()) if session.follows(token) else None

    def _begin_sign_up(self, fields: Fields, key: object, domain: str | None, context: str | None) -> Pseudonym:
        """A node refuses a repeated key with another body, so the key of a corrected form must differ."""
        if not isinstance(key, str) or len(key) < 16:
            raise ValueError("key must be a random string of at least 16 characters")
        values = json.loads(encode(fields={name: to_text(value) for name, value in fields.items()}))["fields"]
        text = json.dumps(values, sort_keys=True, separators=(",", ":"))
        mac = hmac.digest(key.encode(errors="replace"), text.encode(), "sha256")
        once = str(UUID(bytes=mac[:16], version=4)) if self._sealing.among(values) else mac.hex()
        return self.deposit(json.loads(text), domain=domain, idempotency_key=once, context=context, provisional=True).id

    def _revealer(self, map: Placeholders, purpose: str | None) -> Revealer:
        return Revealer(self._reader(purpose, linearizable=False), map, self._noun)

    def _reader(self, purpose: str | None, linearizable: bool) -> Read:
        def read(ids: Sequence[str], fields: Sequence[str]) -> dict[str, Fields]:
            result = self.resolve(
                ids, fields, form="plain", purpose=purpose, linearizable=linearizable, partial_budget=False
            )
            if result.invalid:
                raise CloakroomError("malformed-id", "an id is not a version-4 UUID")
            if result.unavailable:
                raise CloakroomError("unavailable", "a shard did not answer", 503)
            return {id: {name: to_text(value) for name, value in one.items()} for id, one in result.subjects.items()}

        return read

    def _send(self, call: Call, changes: str | None = None) -> Answer:
        return self._session.send(replace(call, actor=self._current_actor()), changes)

    def _store(self, call: Call, changes: str | None = None) -> Written:
        answer = self._session.store(replace(call, actor=self._current_actor()), changes)
        return Written(self._id(answer.body["id"]), answer.body["version"], answer.status == 201, answer.index)

    def _headers(self) -> dict[str, str | None]:
        return {"Cloakroom-Purpose": self._purpose}

    def _keyed(self, idempotency_key: str | None) -> dict[str, str | None]:
        return {**self._headers(), "Idempotency-Key": idempotency_key or str(uuid4())}

    def _find(self, call: Call) -> dict[str, Any] | None:
        try:
            return self._send(call).body
        except CloakroomError as error:
            if error.code == "not-found":
                return None
            raise


def _path(id: str | UUID) -> str:
    return f"/v1/subjects/{_check_id(id)}"


def _check_id(id: str | UUID) -> str:
    if pseudonym := canonical(id):
        return pseudonym
    raise CloakroomError("malformed-id", "the id is not a version-4 UUID")
