from django.contrib import admin
from django.db.models import F
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import path
from django.utils import timezone

from polls.models import Question


def index(request):
    latest = Question.objects.filter(pub_date__lte=timezone.now()).order_by("-pub_date")[:5]
    return render(request, "polls/index.html", {"questions": latest})


def page(request, number, template):
    return render(request, template, {"question": get_object_or_404(Question, pk=number)})


def vote(request, number):
    choice = get_object_or_404(Question, pk=number).choice_set.get(pk=request.POST["choice"])
    choice.votes = F("votes") + 1
    choice.save()
    return redirect(f"/polls/{number}/results/")


urlpatterns = [
    path("polls/", index),
    path("polls/<int:number>/", page, {"template": "polls/detail.html"}),
    path("polls/<int:number>/results/", page, {"template": "polls/results.html"}),
    path("polls/<int:number>/vote/", vote),
    path("admin/", admin.site.urls),
]
