"""The admin's search, lists and select boxes for people."""

import copy
from collections import defaultdict
from typing import Any

from django.contrib import admin, messages
from django.contrib.admin.utils import NotRelationField, get_fields_from_path, lookup_spawns_duplicates
from django.core.exceptions import FieldDoesNotExist
from django.db.models import Q

from .. import CloakroomError
from ._connection import batched
from ._lookups import find
from .fields import PersonalField
from .forms import PersonChoiceField, PersonMultipleChoiceField
from .models import PersonModel


class PersonAdmin(admin.ModelAdmin):
    """For a PersonModel, and for a model that refers to one."""

    def get_list_display(self, request: Any) -> Any:
        columns = super().get_list_display(request)
        if issubclass(self.model, PersonModel) and list(columns) == ["__str__"]:
            return [admin.display(description=self.opts.verbose_name)(lambda row: row.get_display_name())]
        return columns

    def get_list_select_related(self, request: Any) -> Any:
        """Join the tables of columns such as `customer__name`, so that one request reads the page's names."""
        chosen, columns = super().get_list_select_related(request), self.get_list_display(request)
        joins = [column.rpartition("__")[0] for column in columns if self._personal(column) and "__" in column]
        if not joins or chosen is True:
            return chosen
        keys = [field.name for field in self.opts.fields if field.is_relation and field.name in columns]
        return [*(chosen or keys), *joins]

    def get_search_results(self, request: Any, queryset: Any, search_term: str) -> Any:
        """Search the personal fields of a table in one request, and the other fields as Django does."""
        names = list(map(str, self.get_search_fields(request)))
        searches: dict[tuple[str, str], list[str]] = defaultdict(list)
        for name in names:
            if field := self._personal(path := name.lstrip("=^@")):
                mode = "equals" if name.startswith("=") else "contains"
                searches[path.removesuffix(field.name) + "pseudonym__in", mode].append(field.cloakroom_field)
        if not searches or not search_term.strip():
            return super().get_search_results(request, queryset, "" if searches else search_term)
        found = Q(pk__in=[])
        if others := [name for name in names if not self._personal(name.lstrip("=^@"))]:
            plain = copy.copy(self)
            plain.get_search_fields = lambda request: others
            found = Q(
                pk__in=super(PersonAdmin, plain).get_search_results(request, queryset, search_term)[0].values("pk")
            )
        for (lookup, mode), fields in searches.items():
            for part in batched(fields, 4 if mode == "contains" else 1):
                try:
                    found |= Q(**{lookup: find(queryset.db, part, **{mode: search_term})})
                except CloakroomError as error:
                    if error.code not in ("malformed", "schema", "too-many"):
                        raise
                    self.message_user(request, f"{', '.join(part)} was not searched: {error}", messages.WARNING)
        return queryset.filter(found), any(lookup_spawns_duplicates(self.opts, lookup) for lookup, _ in searches)

    def formfield_for_foreignkey(self, db_field: Any, request: Any, **kwargs: Any) -> Any:
        if issubclass(db_field.related_model, PersonModel):
            kwargs.setdefault("form_class", PersonChoiceField)
        return super().formfield_for_foreignkey(db_field, request, **kwargs)

    def formfield_for_manytomany(self, db_field: Any, request: Any, **kwargs: Any) -> Any:
        if issubclass(db_field.related_model, PersonModel):
            kwargs.setdefault("form_class", PersonMultipleChoiceField)
        return super().formfield_for_manytomany(db_field, request, **kwargs)

    def _personal(self, path: object) -> PersonalField | None:
        try:
            field = get_fields_from_path(self.model, path)[-1] if isinstance(path, str) else None
        except (FieldDoesNotExist, NotRelationField):
            return None
        return field if isinstance(field, PersonalField) else None
