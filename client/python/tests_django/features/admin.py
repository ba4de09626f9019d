from django.contrib import admin
from django.contrib.auth.admin import UserAdmin

from cloakroom.django.admin import PersonAdmin

from .models import Customer, Guest, Order, Visit


@admin.register(Customer)
class CustomerAdmin(PersonAdmin, UserAdmin):
    search_fields = ("first_name", "last_name", "phone", "=email", "=points")


class LaterVisits(admin.TabularInline):
    model = Visit


admin.site.register(Visit, inlines=[LaterVisits])
admin.site.register(Guest, PersonAdmin)
admin.site.register(Order, PersonAdmin, list_display=["id", "customer__last_name"], search_fields=["guests__last_name"])
