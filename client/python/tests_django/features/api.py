from django.urls import include, path
from django_filters.rest_framework import DjangoFilterBackend
from rest_framework import filters, routers, serializers, viewsets

from .models import Customer


class CustomerSerializer(serializers.ModelSerializer):
    class Meta:
        model, exclude = Customer, ("password", "groups", "user_permissions")


class Customers(viewsets.ModelViewSet):
    queryset, serializer_class = Customer.objects.order_by("pk"), CustomerSerializer
    filter_backends = DjangoFilterBackend, filters.SearchFilter, filters.OrderingFilter
    filterset_fields = {"email": ["exact", "icontains", "in"], "born": ["exact", "isnull"]}  # noqa: RUF012
    search_fields = "^last_name", "email"


router = routers.SimpleRouter()
router.register("customers", Customers)
urlpatterns = [*router.urls, path("accounts/", include("allauth.urls"))]
