"""The base class of a model whose rows are people."""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar
from uuid import UUID

from django.contrib.auth.signals import user_logged_in
from django.core.exceptions import ImproperlyConfigured
from django.db import models, router
from django.db.models import signals

from . import _commit, _historical, _pending, _save
from ._batch import keep_values
from ._instance import Person, PersonOptions, add_attribute
from ._pseudonym import PseudonymField
from .fields import make_personal, stored_names


class PersonModel(Person):
    """A model whose fields in `cloakroom_fields` are in Cloakroom. Its table has a pseudonym in their place."""

    cloakroom_fields: ClassVar[Mapping[str, str] | Sequence[str]] = ()
    """The names of fields. A dict also gives each one's name in Cloakroom's schema."""

    pseudonym = PseudonymField(null=True, blank=True, unique=True, editable=False)

    class Meta:  # pyright: ignore[reportIncompatibleVariableOverride]
        abstract = True

    def get_pseudonyms(self, *relations: str) -> list[UUID]:
        """Return the row's pseudonym, and then those of the related rows, for a report on this person.

        A relation is written as in a filter, such as "address" or "order__recipient", and leads to a PersonModel.
        None is followed by itself, because a related row can be somebody else. No value is read.
        """
        row = models.QuerySet(self._meta.concrete_model, using=self._db()).filter(pk=self.pk).order_by()
        found = [row.values_list("pseudonym", flat=True).get()]
        for relation in relations:
            path = f"{relation}__pseudonym"
            found += row.order_by(path).values_list(path, flat=True)
        return [person for person in dict.fromkeys(found) if person]


del PersonModel.Meta  # so that a model without a Meta still inherits that of its other bases


def _prepare(sender: Any, **_: Any) -> None:
    if not issubclass(sender, PersonModel):
        return
    declared, table = sender.cloakroom_fields, sender._meta.get_field("pseudonym").model
    names = declared if isinstance(declared, Mapping) else {name: name for name in declared}
    if not names:
        raise ImproperlyConfigured(f"{sender._meta.label} needs cloakroom_fields, or models.Model as its base class.")
    if indexed := names.keys() & _indexed(sender):
        raise ImproperlyConfigured(
            f"{sender._meta.label}.{min(indexed)} is in Cloakroom: remove its index or constraint."
        )
    for name, cloakroom_field in names.items():
        field = sender._meta.get_field(name)
        if field.primary_key or field.is_relation or field.model is not table or isinstance(field, models.FileField):
            raise ImproperlyConfigured(f"{field} cannot be in Cloakroom: it is a key, a file, or in another table.")
        if sender is table:
            make_personal(field, cloakroom_field)
            add_attribute(sender, field, vars(sender)[name])
        sender._meta.private_fields.append(field)
    sender._meta.__class__ = PersonOptions
    sender._meta._expire_cache()
    if sender.__str__ is PersonModel.__str__:  # the model's own may come later among the bases, as AbstractUser's does
        later = sender.__mro__[sender.__mro__.index(Person) + 1 :]
        own = next(vars(base)["__str__"] for base in later if "__str__" in vars(base))
        if sender is table and own is not models.Model.__str__:
            sender._own_str = own
    else:
        sender._own_str, sender.__str__ = sender.__str__, PersonModel.__str__
    if sender._meta.concrete_model is table:  # a child table's delete sends the parent's signal too
        signals.pre_delete.connect(_erase, sender)


def _indexed(model: Any) -> set[str]:
    """Return the names of the fields in the model's indexes and constraints."""
    names = {name for together in model._meta.unique_together for name in together}
    for rule in (*model._meta.indexes, *model._meta.constraints):
        names.update(name.lstrip("-") for name in getattr(rule, "fields", ()))
        for expression in (*getattr(rule, "expressions", ()), getattr(rule, "condition", None)):
            names.update(path[0] for path in model._get_expr_references(expression))
    return names


def _erase(instance: PersonModel, using: str, **_: Any) -> None:
    for person in filter(None, instance._lock(using)):  # an old instance may not know the row's person
        # Every instance keeps its values, such as the address for a last mail.
        instance._read()
        keep_values(using, type(instance), person)
        _commit.add(using, [person], _pending.ERASE)


def _renew_at_login(user: Any, **_: Any) -> None:
    if isinstance(user, PersonModel) and (person := user._person()):
        _save.renew(router.db_for_write(user._meta.model, instance=user), person, stored_names(user))


user_logged_in.connect(_renew_at_login)
signals.class_prepared.connect(_prepare)
signals.class_prepared.connect(_historical.prepare)
