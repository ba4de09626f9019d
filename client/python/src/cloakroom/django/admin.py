"""The admin's search, lists and select boxes for people."""

import copy
from typing import Any

from django.contrib import admin, messages
from django.contrib.admin.utils import lookup_spawns_duplicates
from django.db.models import Q

from .._errors import hides_variables
from ._admin_budget import explain_refusals, is_autocomplete
from ._admin_search import Condition, Search
from ._admin_sources import personal_field, split_fields
from .forms import PersonChoiceField, PersonMultipleChoiceField
from .models import PersonModel


class PersonAdmin(admin.ModelAdmin):
    """For a PersonModel, and for a model that refers to one."""

    def __init__(self, model: Any, admin_site: Any) -> None:
        super().__init__(model, admin_site)
        if isinstance(admin_site, admin.AdminSite):
            explain_refusals(admin_site)

    def get_list_display(self, request: Any) -> Any:
        columns = super().get_list_display(request)
        if issubclass(self.model, PersonModel) and list(columns) == ["__str__"]:
            return [admin.display(description=self.opts.verbose_name)(lambda row: row.get_display_name())]
        return columns

    def get_list_select_related(self, request: Any) -> Any:
        """Join the tables of columns such as `customer__name`, so that one request reads the page's names."""
        chosen, columns = super().get_list_select_related(request), self.get_list_display(request)
        personal = [column for column in columns if personal_field(self.model, column)]
        joins = [column.rpartition("__")[0] for column in personal if "__" in column]
        if not joins or chosen is True:
            return chosen
        keys = [field.name for field in self.opts.fields if field.is_relation and field.name in columns]
        return [*(chosen or keys), *joins]

    @hides_variables
    def get_search_results(self, request: Any, queryset: Any, search_term: str) -> Any:
        """Find the rows that have each word in some field, as Django does, or that Cloakroom finds for the text."""
        names = list(map(str, self.get_search_fields(request)))
        sources, columns = split_fields(self.model, names)
        if not sources or not search_term.strip():
            return super().get_search_results(request, queryset, "" if sources else search_term)
        plain = copy.copy(self)
        plain.get_search_fields = lambda request: columns
        search = Search(queryset, sources, search_term, lambda word: _condition(plain, request, queryset, word))
        found = search.run()
        if columns:
            rows, _ = super(PersonAdmin, plain).get_search_results(request, queryset, search_term)
            found |= Q(pk__in=rows.values("pk"))
        hits = queryset.filter(found)
        if search.over_budget and is_autocomplete(request):  # a warning would appear only on the next page
            if not search.searched_whole_text or not hits.exists():
                raise search.over_budget
        else:
            for warning in search.warnings.values():
                self.message_user(request, warning, messages.WARNING)
        return hits, any(lookup_spawns_duplicates(self.opts, source.key) for source in sources)

    def formfield_for_foreignkey(self, db_field: Any, request: Any, **kwargs: Any) -> Any:
        if issubclass(db_field.related_model, PersonModel):
            kwargs.setdefault("form_class", PersonChoiceField)
        return super().formfield_for_foreignkey(db_field, request, **kwargs)

    def formfield_for_manytomany(self, db_field: Any, request: Any, **kwargs: Any) -> Any:
        if issubclass(db_field.related_model, PersonModel):
            kwargs.setdefault("form_class", PersonMultipleChoiceField)
        return super().formfield_for_manytomany(db_field, request, **kwargs)


class _Recorder:
    """Stands for a queryset, and keeps the condition that Django's search gives it."""

    def __init__(self, model: Any) -> None:
        self.model = model
        self.condition = Condition(Q(pk__in=[]), {})

    def alias(self, **aliases: Any) -> "_Recorder":
        self.condition.aliases.update(aliases)
        return self

    def filter(self, test: Q) -> "_Recorder":
        self.condition = Condition(test, self.condition.aliases)
        return self


def _condition(plain: admin.ModelAdmin, request: Any, queryset: Any, word: str) -> Condition:
    """Return Django's own condition for a word in the columns.

    A subquery for each word would let two words match two different related rows, which Django does not.
    """
    recorder = _Recorder(queryset.model)
    admin.ModelAdmin.get_search_results(plain, request, recorder, word)
    return recorder.condition
